import CSQLite

/// The SQLite authorizer of a `VisibleSchema`. It enforces a token's read and write rights, and records what a statement reads.
final class RightsAuthorizer {
    /// False while the schema is copied.
    var isWatching = false
    /// Why the statement that was compiled last is refused.
    private(set) var refusal: StoreError?
    private(set) var readsSchema = false
    var readsRows = false
    /// A table that the statement inserts into and that the token may not read.
    private(set) var blindInsert: String?

    var rights: Rights
    private let purpose: VisibleSchema.Purpose
    private var sql = ""
    /// The case-folded names of the visible tables and views, and of the tables with a trigger that could not be copied.
    private var present: Set<[UInt8]> = []
    private var unwritable: Set<[UInt8]> = []

    /// The PRAGMAs that describe only the schema or the library. The others describe the file, which includes hidden tables.
    private static let pragmas: Set<String> = [
        "collation_list", "compile_options", "database_list", "encoding", "foreign_key_list", "function_list", "index_info", "index_list",
        "index_xinfo", "pragma_list", "table_info", "table_list", "table_xinfo",
    ]
    private static let schemaTables: Set<String> = ["sqlite_master", "sqlite_schema", "sqlite_temp_master", "sqlite_temp_schema"]

    init(_ rights: Rights, for purpose: VisibleSchema.Purpose) { (self.rights, self.purpose) = (rights, purpose) }

    func install(_ connection: OpaquePointer) {
        sqlite3_set_authorizer(
            connection,
            { context, action, first, second, _, _ in
                guard let context else { return SQLITE_DENY }
                let authorizer = Unmanaged<RightsAuthorizer>.fromOpaque(context).takeUnretainedValue()
                guard authorizer.isWatching, let refusal = authorizer.check(action, first, second) else { return SQLITE_OK }
                authorizer.refusal = authorizer.refusal ?? refusal
                return SQLITE_DENY
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    func begin(_ sql: String) { (self.sql, refusal, readsSchema, readsRows, blindInsert) = (sql, nil, false, false, nil) }

    // MARK: Tables

    private static func key(_ table: String) -> [UInt8] { Array(folded(table).utf8) }

    func add(_ table: String) { present.insert(Self.key(table)) }
    func remove(_ table: String) { present.remove(Self.key(table)) }
    func has(_ table: String) -> Bool { present.contains(Self.key(table)) }
    func forbidWriting(_ table: String) { unwritable.insert(Self.key(table)) }
    func mayRead(_ table: String) -> Bool { purpose == .following ? rights.maySubscribe(table) : rights.mayRead(table) }

    // MARK: Refusals

    func refusal(toRead table: String) -> StoreError {
        .forbidden("the token \(rights.name) may not \(purpose == .following ? "follow" : "read") the table \(table)", sql: sql)
    }

    /// The error for a kind of statement that this purpose does not allow.
    var refusalOfKind: StoreError {
        switch purpose {
        case .query:
            .forbidden("the token \(rights.name) may query with SELECT, EXPLAIN QUERY PLAN, and PRAGMAs about its tables", sql: sql)
        case .transaction:
            .forbidden("the token \(rights.name) may run SELECT, INSERT, UPDATE, DELETE and savepoints in a transaction", sql: sql)
        case .following: .statementRefused(message: "only a SELECT can be used in a subscription", sql: sql)
        }
    }

    private func check(_ action: Int32, _ first: UnsafePointer<CChar>?, _ second: UnsafePointer<CChar>?) -> StoreError? {
        let name = first.map { String(cString: $0) } ?? ""
        switch action {
        case SQLITE_SELECT, SQLITE_RECURSIVE: return nil
        case SQLITE_READ: return checkRead(name, column: second.map { String(cString: $0) } ?? "")
        case SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE: return checkWrite(name, isInsert: action == SQLITE_INSERT)
        case SQLITE_FUNCTION:
            guard let second else { return refusalOfKind }
            if let reason = AllowedSQL.refusal(of: second) { return .statementRefused(message: reason, sql: sql) }
            guard String(cString: second) == "total_changes" else { return nil }
            return .forbidden("total_changes() counts the rows of all tables: the token \(rights.name) may call changes()", sql: sql)
        case SQLITE_PRAGMA: return purpose == .query && Self.pragmas.contains(folded(name)) ? nil : refusalOfKind
        // The store checks these as it does for any client.
        case SQLITE_TRANSACTION, SQLITE_SAVEPOINT: return purpose == .transaction ? nil : purpose == .query ? .notReadOnly : refusalOfKind
        default: return refusalOfKind
        }
    }

    private func checkRead(_ table: String, column: String) -> StoreError? {
        let name = folded(table)
        if has(name) { return mayRead(name) ? nil : refusal(toRead: table) }
        if Self.schemaTables.contains(name) {
            // SQLite reports a read of the rowid when it connects a table-valued function.
            if column != "ROWID" { readsSchema = true }
            return nil
        }
        if name.hasPrefix("pragma_") {
            readsSchema = true
            return Self.pragmas.contains(String(name.dropFirst("pragma_".count))) ? nil : refusal(toRead: table)
        }
        if name.hasPrefix("sqlite_") { return refusal(toRead: table) }
        // A subquery none of whose columns are used. `QueryAuthorizer` would mistake it for a table of the same name.
        guard purpose == .following, !QueryAuthorizer.tableFunctions.contains(name) else { return nil }
        return .statementRefused(message: "the query uses no column of \(table): name one, as in count(column)", sql: sql)
    }

    private func checkWrite(_ table: String, isInsert: Bool) -> StoreError? {
        // SQLite reports this when it connects a table-valued function, and itself rejects real writes to these tables.
        if Self.schemaTables.contains(table) { return nil }
        guard purpose == .transaction else { return purpose == .query ? .notReadOnly : refusalOfKind }
        guard rights.mayWrite(table), !unwritable.contains(Self.key(table)) else {
            return .forbidden("the token \(rights.name) may not write the table \(table)", sql: sql)
        }
        if mayRead(table) { return nil }
        guard isInsert else {
            return .forbidden("the token \(rights.name) may not read the table \(table), which UPDATE and DELETE require", sql: sql)
        }
        blindInsert = blindInsert ?? table
        return nil
    }
}
