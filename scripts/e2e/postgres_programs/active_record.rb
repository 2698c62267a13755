# Migrates, loads fixtures and validates uniqueness, as a Rails application and its test run do.
require "active_record"
require "active_record/fixtures"

def check(found, expected)
  raise "expected #{expected.inspect}, found #{found.inspect}" unless found == expected
end

def error_of
  yield
  raise "the statement succeeded"
rescue ActiveRecord::StatementInvalid => error
  [error.class, error.cause.result.error_field(PG::PG_DIAG_MESSAGE_DETAIL)]
end

class CreateBlog < ActiveRecord::Migration[6.1]
  def change
    enable_extension "plpgsql"
    enable_extension "pgcrypto"
    execute "CREATE TYPE level AS ENUM ('trainee', 'junior', 'senior')"
    create_table :authors do |table|
      table.string :email, null: false
      table.column :level, :level, default: "trainee"
      table.datetime :deleted_at
      table.index :email, unique: true, where: "deleted_at IS NULL"
    end
    create_table :articles, id: :uuid do |table|
      table.references :author, null: false, foreign_key: true
      table.string :title
      table.timestamps
    end
  end
end

class AddViews < ActiveRecord::Migration[6.1]
  def change
    add_column :articles, :views, :integer, default: 0, null: false
  end
end

class Author < ActiveRecord::Base
  has_many :articles
  validates :email, uniqueness: { case_sensitive: false }
end

class Article < ActiveRecord::Base
  belongs_to :author
end

ActiveRecord::Base.establish_connection(adapter: "postgresql", database: ENV.fetch("PGDATABASE"))
connection = ActiveRecord::Base.connection
ActiveRecord::Migrator.new(:up, [CreateBlog.new("CreateBlog", 1), AddViews.new("AddViews", 2)], connection.schema_migration).migrate
check connection.extensions.sort, %w[pgcrypto plpgsql]

# The first round inserts a child before its parent, and the second deletes a parent before its child.
[%w[articles authors], %w[authors articles]].each do |names|
  ActiveRecord::FixtureSet.reset_cache
  ActiveRecord::FixtureSet.create_fixtures(File.join(__dir__, "rails_fixtures"), names)
end
check Article.first.author.email, "Ann@example.com"

check Author.create(email: "ann@EXAMPLE.com").errors.full_messages, ["Email has already been taken"]
Author.transaction { Author.create!(email: "cy@example.com").articles.create!(title: "Second") }
Author.upsert({ email: "cy@example.com", level: "junior" }, unique_by: :email)
check Author.order(:level).pluck(:email), %w[bob@example.com cy@example.com Ann@example.com]
check error_of { Author.new(email: "cy@example.com").save(validate: false) },
      [ActiveRecord::RecordNotUnique, "Key (email)=(cy@example.com) already exists."]
check error_of { Article.create(author_id: 9) }, [ActiveRecord::InvalidForeignKey, 'Key (author_id)=(9) is not present in table "authors".']
