import CSQLite
import PatinaStore
import PatinaTOML

/// Generates workloads and rules for a user's schema.
extension StarterScenario {
    /// The maximum number of tables that get a workload, and of optional columns that a workload writes.
    static let tablesMaximum = 8
    private static let columnsMaximum = 4

    /// - Parameter schema: at least one table, with each path as the scenario must name it.
    package init(name: String, schema: [SchemaFile]) throws(StoreError) {
        let probe = try SchemaProbe(schema, acceptsSeed: true)
        let store = try SQLDryRun(probe)
        let tables = probe.tables.compactMap(probe.shape)
        var sections = [
            (probe.isSeed ? "# These tables need db.schema = \"shared\", so the nodes run with a shared schema.\n" : "")
                + "[schema]\nfiles = [\(schema.map { TOMLText.quote($0.path) }.joined(separator: ", "))]",
            "# Replace this SQL with your application's transactions. Each runs on a random node. {key} is one of the workload's\n"
                + "# keys, {id} is a unique number, and {n: 1..100} would be a random number.",
        ]
        var rejecting: [String] = []
        for (index, table) in tables.prefix(Self.tablesMaximum).enumerated() {
            let (sql, works) = Self.upsert(into: table, store, namesKey: probe.isSeed)
            let name = Self.isPlain(table.name) ? "write-\(table.name)" : "write-table-\(index + 1)"
            let workload = """
                [[workload]]
                name = "\(name)"
                kind = "sql"
                rate = "10/s"
                keys = { dist = "uniform", n = 20 }
                sql = \(TOMLText.quoteLines(sql))
                """
            let advice = "The table's constraints reject these values. Adjust them, and remove the # from the lines."
            sections.append(works ? workload : Self.commented("# \(advice)\n\(workload)"))
            if !works { rejecting.append(table.name) }
        }
        if tables.count > Self.tablesMaximum { sections.append("# \(tables.count - Self.tablesMaximum) more tables have no workload yet.") }
        self.init(
            name: name, about: "Three nodes write to the application's tables.", application: sections.joined(separator: "\n\n"),
            rules: tables.prefix(2).enumerated().map { Self.commented(Self.rule(for: $1, number: $0 + 1)) }.joined(separator: "\n\n"),
            rejectingTables: rejecting)
    }

    /// An upsert with as many columns as the table's constraints accept. Each column is tried on an empty store.
    ///
    /// - Parameter namesKey: the conflict clause has a target, which it needs if the table has a local constraint.
    private static func upsert(into table: WorkloadTable, _ store: SQLDryRun, namesKey: Bool) -> (sql: String, works: Bool) {
        func sql(_ cells: [(column: WorkloadTable.Column, value: String)]) -> String {
            let changed = cells.filter { $0.column.keyPosition == 0 }.map { identifier($0.column.name) }
            let update = changed.map { "\($0) = excluded.\($0)" }.joined(separator: ", ")
            let target = namesKey ? " (\(table.keys.map { identifier($0.name) }.joined(separator: ", ")))" : ""
            let clause = table.keys.isEmpty ? "" : "ON CONFLICT\(target) DO \(changed.isEmpty ? "NOTHING" : "UPDATE SET \(update)")\n"
            return """
                INSERT INTO \(identifier(table.name)) (\(cells.map { identifier($0.column.name) }.joined(separator: ", ")))
                VALUES (\(cells.map(\.value).joined(separator: ", ")))
                \(clause)
                """
        }
        let required = store.requiredColumns(of: table.name)
        var named = table.keys + table.values.filter { required.contains($0.name) }
        // A table without a primary key may need no column at all.
        if named.isEmpty { named = Array(table.values.prefix(1)) }
        var cells = named.map { (column: $0, value: values(for: $0)[0]) }
        let works = store.accepts(sql(cells))
        var added = 0
        for column in table.values.prefix(WorkloadTable.valueColumnsMaximum) where !named.contains(column) {
            guard added < columnsMaximum else { break }
            guard let value = values(for: column).first(where: { !works || store.accepts(sql(cells + [(column, $0)])) }) else { continue }
            cells.append((column, value))
            added += 1
        }
        return (sql(cells), works)
    }

    /// Expressions for a column, in the order in which they are tried.
    private static func values(for column: WorkloadTable.Column) -> [String] {
        let number = column.keyPosition > 0 ? "{key}" : "{id}"
        let text = "'\(isPlain(column.name) ? column.name : "value")-' || \(number)"
        return switch column.content {
        case .integer, .real: [number, "\(number) % 2"]
        case .text: [text, "json_object('id', \(number))"]
        case .blob: ["CAST(\(text) AS BLOB)"]
        }
    }

    private static func rule(for table: WorkloadTable, number: Int) -> String {
        let name = identifier(table.name)
        let query =
            table.values.first.map { column in
                let column = identifier(column.name)
                return "SELECT \(column), count(*) FROM \(name) GROUP BY \(column) HAVING count(*) > 1"
            } ?? "SELECT count(*) FROM \(name) GROUP BY NULL HAVING count(*) > 100"
        let title = table.values.first.map { "\(table.name).\($0.name) is unique" } ?? "\(table.name) has at most 100 rows"
        return """
            [[check]]
            \(number == 1 ? "at-rest" : "always") = "empty"
            name = \(TOMLText.quote(title))
            query = \(TOMLText.quote(query))
            """
    }

    private static func isPlain(_ name: String) -> Bool {
        name.first?.isNumber == false && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }
    }

    /// A name as SQL, in quotes only if it needs them.
    private static func identifier(_ name: String) -> String {
        isPlain(name) && sqlite3_keyword_check(name, Int32(clamping: name.utf8.count)) == 0 ? name : WorkloadTable.quote(name)
    }
}
