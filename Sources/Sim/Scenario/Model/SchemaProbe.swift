import CSQLite
import PatinaProtocol
import PatinaStore

/// Validates a scenario's schema against a real store, and reads the columns of its tables from SQLite.
package struct SchemaProbe: Sendable {
    package let schema: [SchemaFile]
    /// An empty store with the schema. Creating it enforces the store's rules for replicated tables.
    package let template: StoreTemplate
    /// The tables of the schema, sorted.
    package let tables: [String]
    private let shapes: [WorkloadTable]

    /// Only the shared schema accepts the files. The template is then empty, and each store seeds its tables.
    package let isSeed: Bool

    package init(_ schema: [SchemaFile], acceptsSeed: Bool = false) throws(StoreError) {
        let seed = acceptsSeed ? try SchemaSeed(schema) : nil
        (self.schema, isSeed) = (schema, seed != nil)
        template = try StoreTemplate(isSeed ? [] : schema)
        tables = seed?.plainFiles.flatMap(\.tableNames).sorted() ?? template.tableNames
        shapes = try Self.examine(seed?.plainFiles ?? schema, tables)
    }

    /// Nil when there is no such table.
    package func shape(of table: String) -> WorkloadTable? { shapes.first { $0.name == table } }

    /// Runs the statements of a schema in a scratch database.
    package static func create(_ schema: [SchemaFile], in connection: Connection) throws(StoreError) {
        for file in schema where sqlite3_exec(connection.handle, file.text, nil, nil, nil) != SQLITE_OK {
            throw .schema(file: file.path, line: 1, message: String(cString: sqlite3_errmsg(connection.handle)))
        }
    }

    /// Creates the tables in a scratch database and reads their columns.
    package static func examine(_ schema: [SchemaFile], _ tables: [String]) throws(StoreError) -> [WorkloadTable] {
        let connection = try Connection.scratch()
        defer { connection.close() }
        connection.addBackportedFunctions()
        try create(schema, in: connection)
        let database = connection.handle
        return tables.map { table in
            var columns: [WorkloadTable.Column] = []
            var statement: OpaquePointer?
            let sql = "SELECT name, type, pk FROM pragma_table_info(?1) ORDER BY cid"
            guard sqlite3_prepare_v2(database, sql, -1, &statement, nil) == SQLITE_OK else {
                preconditionFailure("SQLite lacks pragma_table_info: \(String(cString: sqlite3_errmsg(database)))")
            }
            defer { sqlite3_finalize(statement) }
            sqlite3_bind_text(statement, 1, table, -1, patina_sqlite3_transient())
            while sqlite3_step(statement) == SQLITE_ROW {
                columns.append(
                    WorkloadTable.Column(
                        name: text(statement, 0), content: WorkloadTable.content(ofType: text(statement, 1)),
                        keyPosition: Int(sqlite3_column_int(statement, 2))))
            }
            return WorkloadTable(
                name: table, keys: columns.filter { $0.keyPosition > 0 }.sorted { $0.keyPosition < $1.keyPosition },
                values: columns.filter { $0.keyPosition == 0 })
        }
    }

    private static func text(_ statement: OpaquePointer?, _ column: Int32) -> String {
        sqlite3_column_text(statement, column).map { String(cString: $0) } ?? ""
    }
}

/// Compares probes by their schema alone, because it determines all other properties.
extension SchemaProbe: Hashable {
    package static func == (left: SchemaProbe, right: SchemaProbe) -> Bool { left.schema == right.schema }
    package func hash(into hasher: inout Hasher) { hasher.combine(schema) }
}
