import CSQLite
import PatinaCore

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
