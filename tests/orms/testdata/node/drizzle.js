// Drizzle: push must leave nothing to do, before and after the schema changes.
const assert = require("node:assert/strict");
const { pushSchema } = require("drizzle-kit/api");
const { eq, relations, sql } = require("drizzle-orm");
const { drizzle } = require("drizzle-orm/node-postgres");
const p = require("drizzle-orm/pg-core");
const { Pool } = require("pg");

const pool = new Pool();

async function push(second) {
  const state = p.pgEnum("state", ["draft", "live", ...(second ? ["gone"] : [])]);
  const author = p.pgTable("author", { id: p.serial().primaryKey(), name: p.varchar({ length: second ? 80 : 40 }).notNull().unique() });
  const book = p.pgTable("book", {
    id: p.integer().primaryKey().generatedAlwaysAsIdentity(),
    author: p.integer().references(() => author.id, { onDelete: "cascade" }),
    title: p.text(),
    state: state().default("draft"),
    data: p.jsonb(),
    added: p.timestamp({ withTimezone: true }).defaultNow(),
    ...(second && { key: p.uuid().defaultRandom() }),
  }, (t) => [p.uniqueIndex("book_title").on(t.title).where(sql`author IS NOT NULL`), p.index("book_data").using("gin", t.data)]);
  const schema = {
    state, author, book,
    authorRelations: relations(author, ({ many }) => ({ books: many(book) })),
    bookRelations: relations(book, ({ one }) => ({ by: one(author, { fields: [book.author], references: [author.id] }) })),
  };
  const db = drizzle(pool, { schema });
  const plan = await pushSchema(schema, db);
  assert.notDeepEqual(plan.statementsToExecute, []);
  await plan.apply();
  assert.deepEqual((await pushSchema(schema, db)).statementsToExecute, []);
  return { db, author, book };
}

async function main() {
  await push(false);
  const { db, author, book } = await push(true);
  await db.transaction(async (tx) => {
    const [{ id }] = await tx.insert(author).values({ name: "Ann" }).returning();
    await tx.insert(book).values([1, 2].map((n) => ({ author: id, title: `t${n}`, data: { n } })));
    await assert.rejects(tx.transaction((inner) => inner.insert(book).values({ author: 9 })), (e) => e.cause.code === "23503");
    await tx.insert(book).values({ author: id, title: "t1" }).onConflictDoUpdate({ target: book.title, targetWhere: sql`author IS NOT NULL`, set: { state: "gone" } });
  });
  assert.deepEqual(await db.query.author.findMany({ with: { books: { columns: { state: true, data: true }, orderBy: book.title } } }),
    [{ id: 1, name: "Ann", books: [{ state: "gone", data: { n: 1 } }, { state: "draft", data: { n: 2 } }] }]);
  await db.delete(author).where(eq(author.name, "Ann"));
  assert.equal(await db.$count(book), 0);
  console.log("passed: Drizzle");
}
main().finally(() => pool.end());
