// TypeORM: synchronize must leave nothing to do, before and after the entities change.
const assert = require("node:assert/strict");
const { DataSource, EntitySchema, ArrayContains, JsonContains } = require("typeorm");

async function open(second) {
  const author = new EntitySchema({
    name: "author",
    columns: {
      id: { type: "int", primary: true, generated: true },
      name: { type: "varchar", length: 40, unique: true, comment: "in full" },
      joined: { type: "timestamptz", createDate: true },
      version: { type: "int", version: true },
    },
    relations: { books: { type: "one-to-many", target: "book", inverseSide: "author", cascade: true } },
  });
  const book = new EntitySchema({
    name: "book",
    columns: {
      id: { type: "uuid", primary: true, generated: "uuid" },
      title: { type: "text", nullable: !second },
      state: { type: "enum", enum: ["draft", "live", ...(second ? ["gone"] : [])], default: "draft" },
      price: { type: "numeric", precision: second ? 10 : 8, scale: 2, default: 0 },
      gross: { type: "int", generatedType: "STORED", asExpression: "length(title)", nullable: true },
      data: { type: "jsonb", default: {} },
      words: { type: "text", array: true, default: [] },
      ...(second ? { email: { type: "citext", nullable: true } } : { old: { type: "interval", nullable: true } }),
    },
    relations: { author: { type: "many-to-one", target: "author", onDelete: second ? "CASCADE" : "RESTRICT" } },
    indices: [{ columns: ["title"], unique: true, where: "price > 0" }],
    checks: [{ expression: "price >= 0" }],
  });
  const db = await new DataSource({ type: "postgres", entities: [author, book] }).initialize();
  const pending = async () => (await db.driver.createSchemaBuilder().log()).upQueries.map((q) => q.query);
  assert.notDeepEqual(await pending(), []);
  await db.synchronize();
  assert.deepEqual(await pending(), []);
  return db;
}

async function main() {
  let db = await open(false);
  await db.manager.save("author", { name: "Ann", books: [1, 2].map((n) => ({ title: `t${n}`, state: "live", price: n, data: { n }, words: ["a"] })) });
  await db.destroy();
  db = await open(true);
  const [authors, books] = [db.getRepository("author"), db.getRepository("book")];
  await db.transaction("REPEATABLE READ", async (tx) => {
    const book = await tx.findOne("book", { where: { data: JsonContains({ n: 1 }), words: ArrayContains(["a"]) }, lock: { mode: "pessimistic_write" } });
    assert.deepEqual([book.state, book.gross], ["live", 2]);
    await tx.increment("book", { id: book.id }, "price", 5);
    await assert.rejects(tx.transaction((inner) => inner.insert("book", { title: "x", author: { id: 9 } })), { code: "23503" });
  });
  assert.equal(await books.sum("price"), 8);
  await authors.upsert({ name: "Ann" }, ["name"]);
  const [page, count] = await authors.findAndCount({ relations: { books: true }, take: 1 });
  assert.deepEqual([count, page[0].books.length], [1, 2]);
  await authors.delete({ name: "Ann" });
  assert.equal(await books.count(), 0);
  await db.dropDatabase();
  await db.destroy();
  console.log("passed: TypeORM");
}
main();
