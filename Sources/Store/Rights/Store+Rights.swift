import CSQLite
import PatinaCore

extension Store {
    /// As `transact`, for the bearer of a token.
    package func transact(_ statements: [Statement], key: RequestKey? = nil, by bearer: Bearer) throws(StoreError) -> TransactionOutcome {
        try checkUsable()
        let outcome = try write { () throws(StoreError) in try capture(statements, key: key, by: bearer, willRun: {}) }
        committed(outcome)
        return outcome
    }

    /// As `capture`, for the bearer of a token.
    func capture(
        _ statements: [Statement], key: RequestKey?, by bearer: Bearer, willRun: () -> Void
    ) throws(StoreError) -> TransactionOutcome {
        let rights = bearer.rights
        context.bearer = bearer
        defer { (context.bearer, context.visible) = (nil, nil) }
        if !rights.transactsFreely {
            let version = try connection.statement("PRAGMA schema_version")
            let number = try version.step() ? version.integer(0) : 0
            version.reset()
            context.visible = try visibleSchemas.schema(for: rights, of: connection, version: number)
        }
        var key = key
        // The one token for everything keeps the keys that it had before there were others.
        if rights.name != Rights.everything.name { key?.owner = rights.name }
        return try capture(statements, key: key, willRun: willRun)
    }

    /// `changes()` and `last_insert_rowid()` would tell of the statement before, which was somebody else's.
    func forgetLastStatement() throws(StoreError) {
        try connection.statement(.enlist).run()
        sqlite3_set_last_insert_rowid(connection.handle, 0)
    }

    func admit(_ statement: Statement, to visible: VisibleSchema) throws(StoreError) {
        do throws(StoreError) {
            _ = try QueryMemory.countedForTransaction { () throws(StoreError) in try visible.admit(statement.sql) }
        } catch {
            throw error.isOutOfMemory ? Self.outOfMemory : error
        }
    }
}

/// Keeps a reading connection in one snapshot, so that a statement runs with the schema for which it was admitted: SQLite compiles it
/// anew, without asking, when that has changed.
final class SchemaHold {
    let version: Int64
    private let statement: PreparedStatement
    private static let text = "PRAGMA schema_version"

    init(_ connection: Connection) throws(StoreError) {
        statement = try connection.userStatement(Self.text)
        version = try statement.step() ? statement.integer(0) : 0
    }

    deinit { statement.connection.recycle(statement, Self.text) }
}
