# Reads a materialized view, and writes a model, with ActiveRecord. The file `snippet` is config/database.yml.
require "active_record"
require "yaml"

ActiveRecord::Base.configurations = YAML.load_file("snippet")
ActiveRecord::Base.establish_connection(:production)

class Revenue < ActiveRecord::Base
  self.table_name = "revenue"
end

class Event < ActiveRecord::Base
end

class CreateEvents < ActiveRecord::Migration[6.1]
  def change
    create_table(:events) do |table|
      table.string :name, null: false, index: { unique: true }
      table.decimal :price, precision: 8, scale: 2, default: 0
      table.boolean :paid, default: false
      table.interval :took
      table.text :tags, array: true
      table.jsonb :body
      table.timestamps
    end
    change_table(:events, bulk: true) do |table|
      table.date :due
      table.integer :tries, default: 1
    end
  end
end

def step(name)
  puts "#{name}: #{yield.inspect}"
rescue StandardError => error
  puts "#{name}: FAILED #{error.inspect.dump}"
end

db = ActiveRecord::Base.connection
start = Time.utc(2025, 12, 28, 6, 30)
recent = Revenue.where(hour: start...start + 100.days)

step("relations") { [db.tables.sort, db.views.sort, db.view_exists?("revenue"), db.primary_key("sales")] }
step("columns") { Revenue.columns.map { |column| [column.name, column.type, column.null] } }
step("rows") { recent.order(:hour, :city).offset(3).limit(5).map(&:attributes) }
step("cities") { recent.group(:city).order(:city).then { |cities| [cities.count, cities.sum(:total), cities.maximum(:hour)] } }
step("averages") { recent.group(:city).order(:city).average(:orders) }
step("having") { recent.group(:city).having("sum(total) > ?", 1100).order(city: :desc).pluck(:city) }
step("patterns") { recent.where("city ILIKE ?", "%#{Revenue.sanitize_sql_like("%_O")}%").distinct.pluck(:city) }
step("lists") { recent.where(city: ["St. John's", nil]).where.not(orders: 2..).count }
{
  "weeks" => "DATE_TRUNC('week', hour::timestamptz AT TIME ZONE 'Europe/Oslo')::date",
  "weekdays" => "EXTRACT(DOW FROM hour)::integer",
  "months" => "to_char(hour, 'YYYY-MM')",
  "integer division" => "orders / 2"
}.each do |name, key|
  step(name) { recent.group(key).order(Arel.sql(key)).sum(:total) }
end

step("migration") do
  ActiveRecord::Migration.verbose = false
  ActiveRecord::Migrator.new(:up, [CreateEvents.new("CreateEvents", 1)], db.schema_migration).migrate
  Event.columns.map { |column| [column.name, column.type, column.null, column.default] }
end
times = { created_at: start, updated_at: start }
step("indexes") { db.indexes(:events).map { |index| [index.name, index.columns, index.unique] } }
step("create") { Event.create!(name: "a", took: 90.minutes, tags: ["x,y", nil], body: { n: 10 }, **times).id }
step("insert_all") { Event.insert_all([{ name: "b", body: { n: 9 }, **times }, { name: "c", body: nil, **times }]).rows }
step("upsert_all") { Event.upsert_all([{ name: "b", price: 1.25, **times }], unique_by: :name).rows }
step("duplicate") do
  Event.create!(name: "a")
rescue ActiveRecord::RecordNotUnique
  :refused
end
step("change") do
  Event.transaction do
    Event.find_by!(name: "a").update!(paid: true, due: Date.new(2026, 2, 1), updated_at: start + 1)
    [Event.update_counters(1, tries: 2), Event.find_by!(name: "c").destroy!.name]
  end
end
step("events") { Event.order(:id).map(&:attributes) }
step("JSON") { [Event.where("body @> ?", { n: 9 }.to_json).pluck(:name), Event.order(Arel.sql("body -> 'n'")).pluck(:name)] }
