# Active Record: migrations up and down, the schema dumper, and models.
require "active_record"
require "stringio"
require "tmpdir"

def same(want, got) = want == got || raise("got #{got}, want #{want}")

def refused(error)
  yield
  raise "no #{error}"
rescue error
  nil
end

def dump = ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, StringIO.new).string

MIGRATIONS = {
  "1_create_shop.rb" => <<~RUBY,
    class CreateShop < ActiveRecord::Migration[6.1]
      def change
        enable_extension "pgcrypto"
        enable_extension "citext"
        create_table :authors, comment: "who writes" do |t|
          t.citext :email, null: false, index: { unique: true }
          t.string :name, limit: 40, default: "nobody", comment: "in full"
          t.integer :lock_version, :books_count, default: 0, null: false
          t.inet :address
          t.timestamps
        end
        create_table :books, id: :uuid do |t|
          t.references :author, null: false, foreign_key: { on_delete: :cascade }
          t.string :title
          t.decimal :price, precision: 8, scale: 2, default: 0
          t.jsonb :data, default: {}, null: false, index: { using: :gin }
          t.text :words, array: true, default: []
          t.interval :loan
          t.binary :cover
          t.datetime :seen_at, default: -> { "CURRENT_TIMESTAMP" }
          t.index %i[author_id title], unique: true, where: "price > 0", order: { title: :desc }
          t.index "lower(title) text_pattern_ops", name: "books_lower"
          t.check_constraint "price >= 0", name: "books_price"
        end
        create_table(:labels) { |t| t.string :name, index: true }
      end
    end
  RUBY
  "2_change_shop.rb" => <<~RUBY,
    class ChangeShop < ActiveRecord::Migration[6.1]
      disable_ddl_transaction!
      def change
        rename_table :labels, :tags
        rename_column :tags, :name, :word
        add_reference :books, :tag, index: { algorithm: :concurrently }
        add_foreign_key :books, :tags, validate: false
        up_only { validate_foreign_key :books, :tags }
        change_column_default :authors, :name, from: "nobody", to: "unknown"
        change_column_null :books, :title, false, "untitled"
        up_only { change_column :authors, :books_count, :bigint }
      end
    end
  RUBY
}.freeze

class Author < ActiveRecord::Base
  has_many :books
end

class Book < ActiveRecord::Base
  belongs_to :author, counter_cache: true
end

def models
  ann = Author.transaction(isolation: :repeatable_read) do
    author = Author.create!(email: "Ann@example.com", address: "10.0.0.1")
    3.times { |i| author.books.create!(title: "t#{i}", price: i, data: { n: i }, words: %w[a b], loan: 2.days, cover: "\x00\xff".b) }
    refused(ActiveRecord::RecordNotUnique) { Author.transaction(requires_new: true) { Author.create!(email: "ANN@example.com") } }
    author
  end
  same [3, "unknown"], Author.where(email: "ann@EXAMPLE.com").pick(:books_count, :name)
  same [2.days, "\x00\xff".b, %w[a b]], Book.where("data @> ?", { n: 1 }.to_json).pick(:loan, :cover, :words)
  same({ ann.id => 3 }, Book.joins(:author).group(:author_id).sum(:price))
  same 3, Author.eager_load(:books).order(:name).limit(1).first.books.size
  refused(ActiveRecord::InvalidForeignKey) { Book.update_all(tag_id: 7) }
  refused(ActiveRecord::StatementInvalid) { Book.update_all(price: -1) }
  Book.upsert_all([{ author_id: ann.id, title: "t1", price: 9 }], unique_by: :index_books_on_author_id_and_title)
  same 11, Book.sum(:price)
  ann.reload.with_lock { ann.update!(name: "Ann") }
  ann.delete
  same 0, Book.count
end

# Rails loads fixtures in any order, with the foreign keys turned off.
def fixtures(connection)
  now = Time.now
  connection.insert_fixtures_set({ "books" => [{ "author_id" => 50, "title" => "x" }],
                                   "authors" => [{ "id" => 50, "email" => "x", "created_at" => now, "updated_at" => now }] }, %w[books authors])
  connection.reset_pk_sequence!("authors")
  same 51, Author.create!(email: "next").id
  connection.truncate_tables("books", "authors")
end

ActiveRecord::Migration.verbose = false
ActiveRecord::Base.establish_connection(adapter: "postgresql", database: ENV.fetch("PGDATABASE"))
Dir.mktmpdir do |dir|
  MIGRATIONS.each { |name, text| File.write("#{dir}/#{name}", text) }
  context = ActiveRecord::MigrationContext.new(dir, ActiveRecord::SchemaMigration)
  same 2, context.migrate.size
  same 0, context.migrate.size
  schema = dump
  ['where: "(price > (0)::numeric)"', "lower((title)::text) text_pattern_ops", 'add_foreign_key "books", "authors", on_delete: :cascade',
   'enable_extension "citext"', 'comment: "in full"', "using: :gin", "index_tags_on_word"].each { |part| same true, schema.include?(part) }
  models
  File.write("#{dir}/schema.txt", schema)
  load "#{dir}/schema.txt"
  same schema, dump
  ActiveRecord::Base.connection.clear_cache!
  fixtures(ActiveRecord::Base.connection)
  context.migrate(0)
  same %w[ar_internal_metadata schema_migrations], ActiveRecord::Base.connection.tables.sort
end
puts "passed: Active Record #{ActiveRecord.version}"
