-- setup
a CREATE TABLE fp (id int PRIMARY KEY, u int UNIQUE, v int)
a CREATE TABLE fc (id int REFERENCES fp, u int REFERENCES fp (u), late int REFERENCES fp INITIALLY DEFERRED)
a CREATE TABLE fcascade (id int REFERENCES fp ON DELETE CASCADE)
a INSERT INTO fp SELECT i, i, 0 FROM generate_series(1, 999) i

-- The child comes first: the parent's removal waits for it.
a BEGIN %
a INSERT INTO fc (id) VALUES ($)
b& DELETE FROM fp WHERE id = $
a COMMIT
b

-- The same for a unique key.
a BEGIN %
a INSERT INTO fc (u) VALUES ($)
b& UPDATE fp SET u = -u WHERE id = $
a COMMIT
b

-- The parent's removal comes first.
b BEGIN
b DELETE FROM fp WHERE id = $
a BEGIN %
a SELECT 1 FROM fcascade WHERE id = -1
a& INSERT INTO fc (id) VALUES ($)
b COMMIT
a
a ROLLBACK

-- The same for a unique key.
b BEGIN
b UPDATE fp SET u = -u WHERE id = $
a BEGIN %
a SELECT 1 FROM fcascade WHERE id = -1
a& INSERT INTO fc (u) VALUES ($)
b COMMIT
a
a ROLLBACK

-- A cascade meets a child that it has waited for.
a BEGIN
a INSERT INTO fcascade VALUES ($)
b BEGIN %
b SELECT 1 FROM fcascade WHERE id = -1
b& DELETE FROM fp WHERE id = $
a COMMIT
b
b COMMIT
a SELECT count(*) FROM fcascade WHERE id = $

-- A check meets a child that is newer than the snapshot.
-- differs at REPEATABLE READ: 40001 instead of 23503, as for a cascade
b BEGIN %
b SELECT v FROM fp WHERE id = $
a INSERT INTO fc (id) VALUES ($)
b DELETE FROM fp WHERE id = $
b ROLLBACK

-- Updates of other columns of the parent are no conflict, before or after the check.
a BEGIN %
a SELECT 1 FROM fcascade WHERE id = $
b UPDATE fp SET v = 1 WHERE id = $
a INSERT INTO fc (id, u) VALUES ($, $)
b UPDATE fp SET v = 2 WHERE id = $
a COMMIT

-- The parent is newer than the snapshot.
-- differs at SERIALIZABLE: the transaction commits after the parent
a BEGIN %
a SELECT 1 FROM fcascade WHERE id = $
b INSERT INTO fp VALUES (-$)
a INSERT INTO fc (id) VALUES (-$)
a COMMIT

-- The check waits for a child's removal.
a INSERT INTO fc (id) VALUES ($)
a BEGIN
a DELETE FROM fc WHERE id = $
b& DELETE FROM fp WHERE id = $
a COMMIT
b

-- A deferred check takes its lock at the commit.
a BEGIN %
a SELECT 1 FROM fcascade WHERE id = -1
a INSERT INTO fc (late) VALUES ($)
b DELETE FROM fp WHERE id = $
a COMMIT

-- A new key waits for the parent's writers, and keeps them out. Readers go on.
a CREATE TABLE fadded (id int)
a INSERT INTO fadded VALUES ($)
b BEGIN
b DELETE FROM fp WHERE id = $
a& ALTER TABLE fadded ADD FOREIGN KEY (id) REFERENCES fp
b COMMIT
a
a BEGIN
a CREATE TABLE fcreated (id int REFERENCES fp)
a INSERT INTO fcreated VALUES (999)
b SELECT v FROM fp WHERE id = 999
b& DELETE FROM fp WHERE id = 999
a COMMIT
b
