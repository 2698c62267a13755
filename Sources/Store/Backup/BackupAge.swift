import PatinaCore

extension Backup {
    /// When the newest transaction was written that a database has, in nanoseconds since 1970; nil when it has none.
    ///
    /// - Throws: what opening or reading it gives.
    public static func newestWrite(in database: String) throws(StoreError) -> Int64? {
        let connection = try Connection(.file(database), readOnly: true, userStatementLimit: 0)
        defer { connection.close() }
        // Timestamps are unsigned numbers: what looks negative is newer.
        let statement = try connection.prepareUncached(
            "SELECT timestamp FROM __patina_versions ORDER BY timestamp < 0 DESC, timestamp DESC LIMIT 1")
        guard try statement.step() else { return nil }
        return HybridTimestamp(ntp64: statement.unsigned(0)).unixNanoseconds
    }
}
