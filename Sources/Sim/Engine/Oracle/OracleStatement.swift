import PatinaProtocol

/// A local statement, described by its effect on rows, for the oracle. `sql(_:)` returns the equivalent SQL.
public enum OracleStatement: Hashable, Sendable {
    /// The conflict resolution for a duplicate key or a NOT NULL violation.
    public enum Conflict: Hashable, Sendable {
        /// The statement fails, and with it the transaction.
        case abort
        /// The row is skipped.
        case ignore
        /// The conflicting row is deleted, and NULL becomes the default.
        case replace
    }

    /// A value for a column outside the key, by index.
    public struct Assignment: Hashable, Sendable {
        public var column: Int
        public var value: Value

        public init(_ column: Int, _ value: Value) {
            self.column = column
            self.value = value
        }
    }

    /// Inserts a row; columns without an assignment take their default. Assignments are in ascending order of column.
    case insert(OracleRowName, [Assignment], Conflict)
    /// INSERT … ON CONFLICT DO UPDATE SET: `inserting` when the key is free, else `updating`.
    case upsert(OracleRowName, inserting: [Assignment], updating: [Assignment])
    /// Updates one row, if it exists.
    case update(OracleRowName, [Assignment])
    /// Updates all rows of a table that scans in the order of its key.
    case updateAll(table: Int, [Assignment])
    /// Gives a row, if it exists, another key, and sets columns in the same statement.
    case changeKey(OracleRowName, to: [Value], [Assignment], Conflict)
    /// Deletes one row, if it exists.
    case delete(OracleRowName)
    /// Deletes all rows of a table that scans in the order of its key.
    case deleteAll(table: Int)
    case savepoint(Int)
    case rollbackTo(Int)
    case release(Int)
}

/// The error with which the oracle rejects a whole transaction.
public struct OracleRefusal: Error, Hashable, Sendable {
    public var reason: String
}
