// Knex: migrations up and down, and the query builder.
const assert = require("node:assert/strict");
const knex = require("knex")({ client: "pg", connection: {} });

const migrations = {
  create: {
    up: (db) => db.schema
      .createTable("author", (t) => {
        t.increments();
        t.string("name", 40).notNullable().unique().comment("in full");
        t.timestamps(true, true);
      })
      .createTable("book", (t) => {
        t.uuid("id").primary().defaultTo(db.fn.uuid());
        t.integer("author_id").references("author.id").onDelete("CASCADE").deferrable("deferred");
        t.enu("state", ["draft", "live"], { useNative: true, enumName: "state" }).defaultTo("draft");
        t.enu("cover", ["hard", "soft"]);
        t.string("title");
        t.integer("price").checkPositive();
        t.jsonb("data").index("book_data", "gin");
        t.unique(["title"], { predicate: db.whereRaw("state = 'live'") });
      }),
    down: (db) => db.schema.dropTable("book").dropTable("author").raw("DROP TYPE state"),
  },
  change: {
    up: (db) => db.schema
      .alterTable("book", (t) => {
        t.decimal("price", 8, 2).notNullable().defaultTo(1).alter();
        t.renameColumn("cover", "binding");
        t.specificType("words", "text[]");
      })
      .createView("live", (v) => v.as(db("book").select("title").where("state", "live"))),
    down: (db) => db.schema.dropView("live").alterTable("book", (t) => t.dropColumn("words")),
  },
};
const migrationSource = { getMigrations: async () => Object.keys(migrations), getMigrationName: (n) => n, getMigration: (n) => migrations[n] };

async function main() {
  assert.equal((await knex.migrate.latest({ migrationSource }))[1].length, 2);
  assert.equal((await knex.migrate.latest({ migrationSource }))[1].length, 0);
  assert.deepEqual((await knex("author").columnInfo()).name, { type: "character varying", maxLength: 40, nullable: false, defaultValue: null });
  assert.ok(await knex.schema.hasColumn("book", "binding"));
  await knex.transaction(async (tx) => {
    await tx("book").insert([1, 2].map((n) => ({ author_id: 1, title: `t${n}`, state: "live", price: n, data: { n }, words: ["a"] })));
    assert.deepEqual(await tx("author").insert({ name: "Ann" }, ["id"]), [{ id: 1 }]);
    await assert.rejects(tx.transaction((inner) => inner("author").insert({ name: "Ann" })), { code: "23505" });
    await tx("book").insert({ title: "t1", state: "live", price: 7 }).onConflict(knex.raw("(title) WHERE state = 'live'")).merge(["price"]);
    assert.equal((await tx("book").forUpdate().skipLocked()).length, 2);
  });
  await assert.rejects(knex("book").insert({ author_id: 9 }), { code: "23503" });
  assert.deepEqual(await knex("book").whereJsonPath("data", "$.n", "=", 1).pluck("price"), ["7.00"]);
  assert.deepEqual(await knex("book").whereJsonSupersetOf("data", { n: 2 }).jsonExtract("data", "$.n", "n"), [{ n: 2 }]);
  assert.deepEqual(await knex("live").count(), [{ count: "2" }]);
  await knex("author").del();
  assert.deepEqual(await knex("book"), []);
  await knex("book").truncate();
  await knex.migrate.rollback({ migrationSource }, true);
  assert.ok(!(await knex.schema.hasTable("book")));
  console.log("passed: Knex");
}
main().finally(() => knex.destroy());
