import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaProtocol
import PatinaStore

/// What a returned row costs on the PostgreSQL port: the translated query in SQLite, and the DataRow.
enum PostgresWorkloads {
    private static let rows = 2_000
    /// The type of each column, and the SQL for its stored value in row `n`.
    private static let columns: [(type: String, value: String)] = [
        ("int8", "n"), ("uuid", "printf('a0eebc99-9c0b-4ef8-bb6d-%012x', n)"), ("text", "'user' || n || '@example.com'"),
        ("varchar(40)", "'User ' || n"), ("int4", "n % 1000"), ("bool", "n % 2"), ("numeric(10,2)", "n / 100.0"), ("float8", "n / 8.0"),
        ("date", "date(86400 * n, 'unixepoch')"), ("timestamptz", "datetime(1700000000 + n, 'unixepoch') || '+00:00'"),
        ("timestamp", "datetime(1700000000 + n, 'unixepoch') || '.25'"), ("jsonb", #"'{"n": ' || n || ', "plan": "free"}'"#),
    ]

    static let all: [Workload] = [
        Workload(name: "postgres.text", unit: "row") { try select($0, isBinary: false) },
        Workload(name: "postgres.binary", unit: "row") { try select($0, isBinary: true) },
    ]

    private final class Scope: RelationScope {
        let library = FunctionLibrary.standard
        var table = Relation(oid: 20_000, schema: "public", name: "t", source: .table, columns: [])

        func relation(schema: String?, name: String) -> Relation? { table }
    }

    private static func fill(_ store: Store) throws -> Scope {
        let scope = Scope()
        var definitions: [String] = []
        for (index, column) in columns.enumerated() {
            guard let type = PostgresType(sqlName: column.type) else { preconditionFailure("there is no type \(column.type)") }
            let declared = try StoredType.declaration(of: type)
            let stored = StoredType(declared: declared, annotated: type)
            scope.table.columns.append(RelationColumn(name: "a\(index)", number: index + 1, stored: stored))
            definitions.append("a\(index) \(declared)\(index == 0 ? " NOT NULL PRIMARY KEY" : "")")
        }
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: "CREATE TABLE t (\(definitions.joined(separator: ", ")));")])
        let numbers = "WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < \(rows))"
        _ = try store.transact([Statement("INSERT INTO t \(numbers) SELECT \(columns.map(\.value).joined(separator: ", ")) FROM s")])
        return scope
    }

    private static func select(_ counter: Counter, isBinary: Bool) throws -> Int {
        var options = StoreOptions()
        options.identity = ActorID(high: 1 << 56 | 0x4000, low: 0x8000_0000_0000_0000)
        let store = try Store(.memory(name: "budget-postgres"), options: options)
        defer { store.close() }
        let context = FunctionContext()
        let translator = Translator(scope: try fill(store), context: context, keepsStoredOutputs: true)
        let query = try translator.translate(ParseTree("SELECT * FROM t").statements[0].node)
        let fields = zip(query.columns ?? [], query.storedOutputs).map {
            DataRowEncoder.Column(type: $0.type, stored: $1, isBinary: isBinary)
        }
        let (encoder, messages, reader) = (DataRowEncoder(fields, context), DataRows(), try store.makeReader())
        defer { reader.close() }
        var output: [UInt8] = []
        func run() throws -> Int {
            let cursor = try reader.prepare(Statement(query.sql))
            while let row = try cursor.nextCells() { try encoder.append(row, to: messages) }
            output.removeAll(keepingCapacity: true)
            return messages.move(to: &output)
        }
        // The first run compiles the statement and grows the buffers.
        _ = try run()
        return try counter.count(run)
    }
}
