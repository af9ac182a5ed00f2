-- setup
a CREATE TABLE dk (k int UNIQUE DEFERRABLE, other int)

-- The second writer of a key waits for the first.
a BEGIN %
a INSERT INTO dk VALUES ($)
b& INSERT INTO dk VALUES ($)
a COMMIT
b

-- The check sees a row that is newer than the snapshot.
a BEGIN %
a SELECT 1 FROM dk WHERE other = 1
a SET CONSTRAINTS ALL DEFERRED
b INSERT INTO dk VALUES ($)
a INSERT INTO dk VALUES ($)
a COMMIT

-- It waits for a transaction that takes the other row away.
a INSERT INTO dk VALUES ($)
a BEGIN
a UPDATE dk SET k = -k WHERE k = $
b& INSERT INTO dk VALUES ($)
a COMMIT
b
