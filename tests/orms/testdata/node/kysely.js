// Kysely: the migrator, introspection and the query builder.
const assert = require("node:assert/strict");
const { Kysely, Migrator, NO_MIGRATIONS, PostgresDialect, sql } = require("kysely");
const { jsonArrayFrom } = require("kysely/helpers/postgres");
const { Pool } = require("pg");

const db = new Kysely({ dialect: new PostgresDialect({ pool: new Pool() }) });
const migrations = {
  "1 create": {
    async up({ schema }) {
      await schema.createType("state").asEnum(["draft", "live"]).execute();
      await schema.createTable("author").addColumn("id", "serial", (c) => c.primaryKey()).addColumn("name", "text", (c) => c.unique()).execute();
      await schema.createTable("book")
        .addColumn("id", "bigint", (c) => c.generatedAlwaysAsIdentity().primaryKey())
        .addColumn("author_id", "integer", (c) => c.references("author.id").onDelete("cascade"))
        .addColumn("title", "varchar(20)").addColumn("state", sql`state`).addColumn("data", "jsonb").execute();
      await schema.createIndex("book_live").on("book").column("title").unique().where(sql.ref("state"), "=", "live").execute();
    },
    async down({ schema }) {
      await schema.dropTable("book").execute();
      await schema.dropTable("author").execute();
      await schema.dropType("state").execute();
    },
  },
  "2 change": {
    up: ({ schema }) => schema.alterTable("book").alterColumn("title", (c) => c.setDataType("text")).addColumn("price", "integer", (c) => c.defaultTo(1).notNull()).execute(),
    down: ({ schema }) => schema.alterTable("book").dropColumn("price").execute(),
  },
};

async function main() {
  const migrator = new Migrator({ db, provider: { getMigrations: async () => migrations } });
  const count = ({ error, results }) => (assert.ifError(error), results.length);
  assert.equal(count(await migrator.migrateToLatest()), 2);
  assert.equal(count(await migrator.migrateToLatest()), 0);
  const tables = (await db.introspection.getTables()).filter((t) => t.schema === "public");
  assert.deepEqual(tables.map((t) => t.name), ["author", "book"]);
  assert.deepEqual(tables[1].columns.map((c) => c.dataType), ["int8", "int4", "text", "state", "jsonb", "int4"]);
  await db.transaction().setIsolationLevel("serializable").execute(async (tx) => {
    const { id } = await tx.insertInto("author").values({ name: "Ann" }).returning("id").executeTakeFirstOrThrow();
    for (const n of [1, 2]) {
      await tx.insertInto("book").values({ author_id: id, title: "t", state: "live", data: { n } })
        .onConflict((c) => c.column("title").where("state", "=", sql.lit("live")).doUpdateSet({ price: sql`book.price + 1` })).execute();
    }
  });
  assert.deepEqual(await db.selectFrom("author").select((eb) => ["name",
    jsonArrayFrom(eb.selectFrom("book").select(["price", "data", "state"]).whereRef("author_id", "=", "author.id")).as("books")]).execute(),
  [{ name: "Ann", books: [{ price: 2, data: { n: 1 }, state: "live" }] }]);
  await assert.rejects(db.updateTable("book").set({ author_id: 9 }).execute(), { code: "23503" });
  await db.deleteFrom("author").execute();
  assert.deepEqual(await db.selectFrom("book").selectAll().execute(), []);
  assert.equal(count(await migrator.migrateTo(NO_MIGRATIONS)), 2);
  console.log("passed: Kysely");
}
main().finally(() => db.destroy());
