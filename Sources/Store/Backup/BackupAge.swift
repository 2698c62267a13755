import PatinaCore

/// Determines how recent the data in a database or backup is.
extension Backup {
    /// The timestamp of the newest transaction in a database, in nanoseconds since 1970; nil when it has none.
    ///
    /// - Throws: when the database cannot be opened or read.
    public static func newestWrite(in database: String) throws(StoreError) -> Int64? {
        let connection = try Connection(.file(database), readOnly: true, userStatementLimit: 0)
        defer { connection.close() }
        // Timestamps are unsigned, so those that SQLite sees as negative are the newest.
        let statement = try connection.prepareUncached(
            "SELECT timestamp FROM __patina_versions ORDER BY timestamp < 0 DESC, timestamp DESC LIMIT 1")
        guard try statement.step() else { return nil }
        return HybridTimestamp(ntp64: statement.unsigned(0)).unixNanoseconds
    }
}
