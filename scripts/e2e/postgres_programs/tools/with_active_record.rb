# Runs ActiveRecord's migrations up to a version, with the manual's setting. Usage: with_active_record.rb NUMBER
require "active_record"

class Account < ActiveRecord::Base; end
class Credit < ActiveRecord::Base; end

STEPS = [
  proc do
    create_table(:accounts) do |table|
      table.text :name, null: false
      table.text :spare
      table.integer :cents, null: false
    end
    create_table(:credits) { |table| table.bigint :owner }
  end,
  proc { add_column :accounts, :state, :text, null: false, default: "new" },
  proc do
    Account.where(id: ..100).find_each { |account| Credit.create!(owner: account.id) }
    Account.update_all("name = lower(name)")
  end,
  proc { remove_column :accounts, :spare },
  proc { change_column :accounts, :cents, :decimal, precision: 10, scale: 2 },
  proc do
    add_index :accounts, :cents
    add_index :accounts, :name, unique: true
  end,
  proc do
    rename_column :accounts, :state, :status
    execute "UPDATE accounts SET status = status || '!' WHERE id <= 100"
  end
].freeze

ActiveRecord::Base.establish_connection("postgresql:///#{ENV.fetch('PGDATABASE')}?options=-c%20patina.migration=on")
migrations = STEPS.each.with_index(1).map do |step, version|
  Class.new(ActiveRecord::Migration[6.1]) { define_method(:up, &step) }.new("Step#{version}", version)
end
ActiveRecord::Migrator.new(:up, migrations, ActiveRecord::Base.connection.schema_migration, Integer(ARGV[0])).migrate
