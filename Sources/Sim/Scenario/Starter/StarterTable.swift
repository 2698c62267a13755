import CSQLite
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaStore

/// Finds a statement that writes one of the user's tables, by trying values on a scratch store, and suggests a rule for it.
struct StarterTable {
    private struct Column {
        let name: String
        let isKey: Bool
        let isRequired: Bool
        /// Expressions, in the order in which they are tried.
        let values: [String]
    }

    /// The maximum number of optional columns that the statement writes.
    private static let optionalMaximum = 4

    let shape: WorkloadTable
    let schema: DeclaredSchema
    let store: SQLDryRun
    /// The table has local constraints, if any.
    let isShared: Bool

    private var declared: DeclaredTable? { schema.table(named: shape.name) }

    /// An insert or upsert with as many columns as the table's constraints accept.
    func write() -> (sql: String, works: Bool) {
        let columns = store.dialect == .sqlite ? sqliteColumns : postgresColumns
        var cells = columns.filter { $0.isKey || $0.isRequired }.map { (column: $0, value: $0.values[0]) }
        var optional = columns.filter { !$0.isKey && !$0.isRequired }.prefix(WorkloadTable.valueColumnsMaximum)
        // Only an insert can tell whether a column is accepted, and that needs at least one.
        if cells.isEmpty, let first = optional.popFirst() { cells = [(first, first.values[0])] }
        var works = store.accepts(sql(cells))
        for place in cells.indices {
            for value in cells[place].column.values.dropFirst() where !works {
                var other = cells
                other[place].value = value
                if store.accepts(sql(other)) { (cells, works) = (other, true) }
            }
        }
        let limit = cells.count + Self.optionalMaximum
        for column in optional where cells.count < limit {
            if let value = column.values.first(where: { !works || store.accepts(sql(cells + [(column, $0)])) }) {
                cells.append((column, value))
            }
        }
        return (sql(cells), works && store.accepts(sql(cells), keepsRows: true))
    }

    private func sql(_ cells: [(column: Column, value: String)]) -> String {
        guard !cells.isEmpty else { return "INSERT INTO \(identifier(shape.name)) DEFAULT VALUES" }
        let changed = cells.filter { !$0.column.isKey }.map { identifier($0.column.name) }
        let action = changed.isEmpty ? "NOTHING" : "UPDATE SET " + changed.map { "\($0) = excluded.\($0)" }.joined(separator: ", ")
        let target = isShared ? " (\(shape.keys.map { identifier($0.name) }.joined(separator: ", ")))" : ""
        return """
            INSERT INTO \(identifier(shape.name)) (\(cells.map { identifier($0.column.name) }.joined(separator: ", ")))
            VALUES (\(cells.map(\.value).joined(separator: ", ")))
            \(changed.count == cells.count ? "" : "ON CONFLICT\(target) DO \(action)\n")
            """
    }

    // MARK: Values

    private var sqliteColumns: [Column] {
        let required = store.requiredColumns(of: shape.name)
        return (shape.keys + shape.values).map { column in
            let number = column.keyPosition > 0 ? "{key}" : "{id}"
            let text = text(for: column.name, number)
            let values =
                switch column.content {
                case .integer, .real: [number, "\(number) % 2"]
                case .text: [text, "json_object('id', \(number))"]
                case .blob: ["CAST(\(text) AS BLOB)"]
                }
            return self.column(column.name, isRequired: required.contains(column.name), values)
        }
    }

    private var postgresColumns: [Column] {
        store.node.session.columns(of: shape.name).compactMap { column -> Column? in
            let isKey = shape.keys.contains { $0.name == column.name }
            if column.isGenerated || column.isAlwaysIdentity || isKey && column.defaultValue != nil { return nil }
            let number = isKey ? "{key}" : "{id}"
            let values: [String] =
                switch column.type.kind {
                case .integer, .float, .numeric: [number, "\(number) % 2 + 1", "0"]
                case .text: [text(for: column.name, number), "\(number) || '@example.com'", "\(number) % 100", "'a'"]
                case .bool: ["\(number) % 2 = 0"]
                case .uuid: ["gen_random_uuid()"]
                case .date, .time, .timestamp, .timestamptz: ["now()"]
                case .json, .jsonb, .array: ["'{}'"]
                case .interval: ["'1 hour'"]
                case .inet: ["'192.0.2.1'"]
                case .enumeration: ["enum_first(NULL::\(column.type.sqlName))"]
                default: ["'1'"]
                }
            return self.column(column.name, isRequired: column.isNotNull && column.defaultValue == nil, values)
        }
    }

    /// Adds the values that the column's constraints suggest: a key of its parent, or a string of its CHECK.
    private func column(_ name: String, isRequired: Bool, _ values: [String]) -> Column {
        var (first, last): ([String], [String]) = ([], [])
        if let declared, let id = declared.column(named: name)?.id {
            for key in declared.references where isShared {
                guard let parent = schema.table(id: key.parentTable), let place = key.columns.firstIndex(of: id),
                    let target = parent.column(id: key.parentColumns[place])
                else { continue }
                let order = store.dialect == .postgres && key.columns.count == 1 ? "random()" : "1 DESC"
                first.append("(SELECT \(identifier(target.name)) FROM \(identifier(parent.name)) ORDER BY \(order) LIMIT 1)")
            }
            for case .check(let expression) in declared.constraints.map(\.kind) where expression.columns.contains(id) {
                last += SQLAnalysis(declared.sql(of: expression)).strings.filter(Self.isPlain).prefix(1).map(quotedText)
            }
        }
        return Column(name: name, isKey: shape.keys.contains { $0.name == name }, isRequired: isRequired, values: first + values + last)
    }

    private func text(for column: String, _ number: String) -> String { "'\(Self.isPlain(column) ? column : "value")-' || \(number)" }

    // MARK: Rules

    /// A constraint that the table declares, since each node can enforce that only for its own writes, or else an example.
    var rule: (title: String, query: String) {
        let name = identifier(shape.name)
        func names(_ ids: [String], of table: DeclaredTable?) -> [String] { ids.compactMap { table?.column(id: $0)?.name } }
        if let key = declared?.references.first, let parent = schema.table(id: key.parentTable) {
            let own = names(key.columns, of: declared).map { "child." + identifier($0) }
            let join = zip(names(key.parentColumns, of: parent), own).map { "parent.\(identifier($0)) = \($1)" }.joined(separator: " AND ")
            return (
                "\(shape.name) refers to existing rows of \(parent.name)",
                "SELECT * FROM \(name) AS child WHERE \(own.map { $0 + " IS NOT NULL AND " }.joined())"
                    + "NOT EXISTS (SELECT 1 FROM \(identifier(parent.name)) AS parent WHERE \(join))"
            )
        }
        var keys = (declared?.indexes ?? []).filter { $0.isUnique && $0.predicate == nil }.map(\.columns)
        for case .unique(let columns) in declared?.constraints.map(\.kind) ?? [] { keys.append(columns) }
        let columns = keys.first.map { names($0, of: declared) } ?? shape.values.prefix(1).map(\.name)
        guard !columns.isEmpty else { return ("\(shape.name) has at most 100 rows", "SELECT count(*) FROM \(name) HAVING count(*) > 100") }
        let (list, present) = (columns.map(identifier).joined(separator: ", "), columns.map { identifier($0) + " IS NOT NULL" })
        return (
            "\(shape.name).\(columns.joined(separator: " with ")) is unique",
            "SELECT \(list), count(*) FROM \(name) WHERE \(present.joined(separator: " AND ")) GROUP BY \(list) HAVING count(*) > 1"
        )
    }

    static func isPlain(_ name: String) -> Bool {
        name.first?.isNumber == false && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }
    }

    /// A name as SQL, in quotes only if it needs them.
    private func identifier(_ name: String) -> String {
        if store.dialect == .postgres { return PostgresIdentifier.quoted(name) }
        return Self.isPlain(name) && sqlite3_keyword_check(name, Int32(clamping: name.utf8.count)) == 0 ? name : WorkloadTable.quote(name)
    }
}
