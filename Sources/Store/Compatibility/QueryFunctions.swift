import CSQLite
import PatinaCore
import PatinaJSON

/// Defines the SQL functions of Corrosion and cr-sqlite that applications call, on both the writer and reader connections.
enum QueryFunctions {
    static func install(on connection: Connection) throws(StoreError) {
        let context = Unmanaged.passUnretained(connection).toOpaque()
        try add("crsql_site_id", 0, SQLITE_UTF8, context, to: connection) { call, _, _ in
            Connection.answer(call) { (connection) throws(StoreError) in
                let own = try connection.statement(SiteTable.ownActor)
                defer { own.reset() }
                return try own.step() ? own.value(0) : .null
            }
        }
        try add("crsql_db_version", 0, SQLITE_UTF8, context, to: connection) { call, _, _ in
            Connection.answer(call) { (connection) throws(StoreError) in
                let site = Int(try Bookkeeping.readMeta(connection, "site") ?? 0)
                return .integer(Int64(clamping: try Bookkeeping.readHighestComplete(connection, site: site)))
            }
        }
        try add("corro_json_contains", 2, SQLITE_UTF8 | SQLITE_DETERMINISTIC, context, to: connection) { call, _, arguments in
            Connection.answer(call) { (_) throws(StoreError) in
                let counted = CountedJSON()
                guard let selector = try QueryFunctions.json(arguments?[0], "selector", counted),
                    let object = try QueryFunctions.json(arguments?[1], "object", counted)
                else { return .null }
                return .integer(try counted.contains(object, selector) ? 1 : 0)
            }
        }
        for table in [SeriesTable(), UnnestTable(name: "unnest"), UnnestTable(name: "corro_unnest")] as [any VirtualTable] {
            try VirtualTableModule.add(table, to: connection.handle)
        }
    }

    private typealias Function = @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void

    private static func add(
        _ name: String, _ count: Int32, _ flags: Int32, _ context: UnsafeMutableRawPointer, to connection: Connection, _ body: Function
    ) throws(StoreError) {
        let code = sqlite3_create_function_v2(connection.handle, name, count, flags, context, body, nil, nil, nil)
        guard code == SQLITE_OK else { throw .sqlite(code: code, message: "the function \(name) cannot be defined", sql: nil) }
    }

    /// An argument of `corro_json_contains`; nil for NULL.
    private static func json(_ argument: OpaquePointer?, _ name: String, _ counted: CountedJSON) throws(StoreError) -> JSONValue? {
        guard let argument else { return nil }
        switch try counted.memory.copy(argument) {
        case .null: return nil
        case .text(let text): return try counted.value(of: text, named: "the \(name) of corro_json_contains(selector, object)")
        case .integer, .real, .blob:
            throw .sqlite(code: 1, message: "the \(name) of corro_json_contains(selector, object) has to be JSON as text", sql: nil)
        }
    }
}
