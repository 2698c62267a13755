/// The statements that control transactions. A connection finds them by number, without hashing the SQL.
package enum TransactionStatement: Int, CaseIterable {
    case begin, beginReading, commit, rollBack, dataVersion
    /// For a client's transaction that shares its commit with others.
    case savepoint, release, rollBackToSavepoint

    package var sql: String {
        switch self {
        case .begin: "BEGIN IMMEDIATE"
        case .beginReading: "BEGIN"
        case .commit: "COMMIT"
        case .rollBack: "ROLLBACK"
        case .savepoint: "SAVEPOINT one__patina_transaction"
        case .release: "RELEASE one__patina_transaction"
        case .rollBackToSavepoint: "ROLLBACK TO one__patina_transaction"
        case .dataVersion: "PRAGMA data_version"
        }
    }
}
