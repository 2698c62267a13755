import CSQLite
import PatinaCore

/// Keeps a reader connection in one snapshot, so that a statement runs with the schema for which it was authorized. After a schema change
/// SQLite would silently recompile it.
final class SchemaPin {
    let version: Int64
    private let statement: PreparedStatement
    private static let text = "PRAGMA schema_version"

    init(_ connection: Connection) throws(StoreError) {
        statement = try connection.userStatement(Self.text)
        version = try statement.step() ? statement.integer(0) : 0
    }

    deinit { statement.connection.recycle(statement, Self.text) }
}
