import PatinaCore
import PatinaStore

/// The rows that a batch of commits changed. It can load them into temporary tables, where the SQL of a `QueryPlan` reads them.
struct ChangedRows {
    /// A row's old and new values.
    typealias Row = CommittedChanges.Row

    struct Table {
        var table: CommittedChanges.Table
        var rows: [Row] = []
        /// The rows are in the temporary table.
        var isLoaded = false
    }

    private(set) var tables: [Table] = []
    /// The tables whose rows may be incomplete here.
    private(set) var incomplete: BytewiseSet = []
    private(set) var changesSchema = false
    /// The incomplete tables for which the store did not record the rows.
    private var unnoted: BytewiseSet = []

    /// Above this many changed rows in a table, a full run of its queries is cheaper than finding the affected partitions.
    static let rowLimit = 2_000

    init(_ commits: [CommittedChanges]) {
        for commit in commits {
            unnoted.formUnion(commit.incomplete)
            if commit.changesSchema { changesSchema = true }
            var places: [Int] = []
            for table in commit.tables {
                if let place = tables.firstIndex(where: { $0.table == table }) {
                    places.append(place)
                } else {
                    places.append(tables.count)
                    tables.append(Table(table: table))
                }
            }
            for row in commit.rows() { tables[places[row.table]].rows.append(row) }
        }
        tables.removeAll { $0.rows.isEmpty }
        incomplete = unnoted
        for table in tables where table.rows.count > Self.rowLimit { incomplete.insert(table.table.name) }
    }

    var isEmpty: Bool { tables.isEmpty && incomplete.isEmpty && !changesSchema }

    func missesRows(of table: String) -> Bool { unnoted.contains(table) }

    func changes(_ table: String) -> Bool { incomplete.contains(table) || tables.contains { $0.table.name === table } }

    /// The rows of a table in which any of `columns` changed. Nil means all columns.
    func rows(of table: String, changing columns: [Int]?, _ schema: QueryTable) -> [Row] {
        guard let changed = tables.first(where: { $0.table.name === table }) else { return [] }
        guard let columns else { return changed.rows }
        // `columns` counts declared columns, but changed rows omit generated ones.
        let places = columns.compactMap { column in changed.table.columns.firstIndex { $0 === schema.columns[column].name } }
        return changed.rows.filter { row in
            guard let before = row.before, let after = row.after else { return true }
            return places.contains { before[$0] != after[$0] }
        }
    }

    /// Loads a table's changed rows into `QueryPlan.changedTable`. Returns false if they are incomplete or cannot be loaded.
    mutating func load(_ name: String, _ connection: Connection, withPreviousRows: Bool = true) -> Bool {
        guard let index = tables.firstIndex(where: { $0.table.name === name }), !tables[index].isLoaded else {
            return !incomplete.contains(name)
        }
        tables[index].isLoaded = true
        do throws(StoreError) {
            try insert(index, connection, withPreviousRows: withPreviousRows)
            return true
        } catch {
            incomplete.insert(name)
            return false
        }
    }

    private func insert(_ index: Int, _ connection: Connection, withPreviousRows: Bool) throws(StoreError) {
        let table = tables[index].table
        let columns = table.columns.map { quoted($0) }.joined(separator: ", ")
        let places = table.columns.indices.map { "?\($0 + 1)" }.joined(separator: ", ")
        let insert = try connection.statement("INSERT INTO \(QueryPlan.changedTable(table.name)) (\(columns)) VALUES (\(places))")
        for row in tables[index].rows {
            let previous = withPreviousRows ? [row.before].compactMap { $0 } : []
            for values in previous + [row.after].compactMap({ $0 }) {
                for (offset, value) in values.enumerated() { try insert.bind(Int32(offset + 1), value) }
                try insert.run()
            }
        }
    }

    /// Empties the tables that `load` filled.
    func unload(_ connection: Connection) throws(StoreError) {
        for table in tables where table.isLoaded {
            try connection.statement("DELETE FROM \(QueryPlan.changedTable(table.table.name))").run()
        }
    }
}
