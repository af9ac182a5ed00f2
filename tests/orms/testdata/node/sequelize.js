// Sequelize: sync, sync with alter, and models.
const assert = require("node:assert/strict");
const { Sequelize, DataTypes: T, Op } = require("sequelize");

const { PGHOST, PGPORT, PGUSER, PGDATABASE } = process.env;
const db = new Sequelize(`postgres://${PGUSER}@${PGHOST}:${PGPORT}/${PGDATABASE}`, { logging: false });

function models(second) {
  const Author = db.define("author", { name: { type: T.STRING(second ? 80 : 40), allowNull: false, comment: "in full" } },
    { indexes: [{ unique: true, fields: ["name"] }] });
  const Book = db.define("book", {
    title: T.TEXT,
    state: { type: T.ENUM("draft", "live", ...(second ? ["gone"] : [])), defaultValue: "draft" },
    price: T.DECIMAL(8, 2),
    data: T.JSONB,
    words: T.ARRAY(T.STRING),
    ...(second ? { cover: T.ENUM("hard", "soft") } : { old: T.INTEGER }),
  }, { paranoid: true, indexes: [{ unique: true, fields: ["title"], where: { state: "live" } }, { fields: ["data"], using: "gin", operator: "jsonb_path_ops" }] });
  Author.hasMany(Book, { onDelete: "CASCADE" });
  return { Author, Book };
}

async function main() {
  const first = models(false);
  await db.sync();
  await db.sync();
  await db.transaction((transaction) => first.Author.create(
    { name: "Ann", books: [1, 2].map((n) => ({ title: `t${n}`, state: "live", price: n, data: { n }, words: ["a"] })) }, { include: first.Book, transaction }));
  const { Author, Book } = models(true);
  await db.sync({ alter: true });
  await db.sync({ alter: true });
  const schema = db.getQueryInterface();
  const columns = await schema.describeTable("books");
  assert.deepEqual([columns.state.special, columns.id.primaryKey, columns.old], [["draft", "live", "gone"], true, undefined]);
  assert.deepEqual((await schema.showIndex("books")).map((i) => i.name), ["books_data", "books_pkey", "books_title"]);
  assert.deepEqual((await schema.getForeignKeyReferencesForTable("books")).map((k) => k.referencedTableName), ["authors"]);

  // In a transaction, findOrCreate inserts through a temporary function that catches unique_violation.
  assert.equal((await Author.findOrCreate({ where: { name: "Bob" } }))[1], true);
  await Author.upsert({ name: "Bob" }, { conflictFields: ["name"] });
  await assert.rejects(Author.create({ name: "Ann" }), (e) => e.fields.name === "Ann");
  await assert.rejects(Book.create({ authorId: 99 }), { name: "SequelizeForeignKeyConstraintError" });
  await db.transaction({ isolationLevel: "SERIALIZABLE" }, async (transaction) => {
    const book = await Book.findOne({ where: { "data.n": 1, words: { [Op.contains]: ["a"] } }, lock: true, transaction });
    await book.increment("price", { by: 5, transaction });
  });
  assert.equal(await Book.sum("price"), 8);
  const page = await Author.findAndCountAll({ include: { model: Book, required: true }, limit: 1, distinct: true });
  assert.deepEqual([page.count, page.rows[0].books.length], [1, 2]);
  await Author.destroy({ where: {} });
  assert.equal(await Book.count({ paranoid: false }), 0);
  await db.drop({});
  await schema.dropAllEnums();
  console.log("passed: Sequelize");
}
main().finally(() => db.close());
