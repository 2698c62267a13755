import CSQLite

/// An ANALYZE statement from a client, which the store runs on the client's behalf.
struct Analysis {
    /// The normalised statement.
    let sql: String

    /// Returns nil for any other text. SQLite has already resolved the names in it.
    init?(_ text: String) {
        var scanner = SQLScanner(Array(text.utf8))
        var words: [String] = []
        var hasEnded = false
        while let token = scanner.next() {
            if token.kind == .symbol(UInt8(ascii: ";")) {
                hasEnded = !words.isEmpty
                continue
            }
            guard !hasEnded, words.count < 4, !words.isEmpty || (token.kind == .word && scanner.text(of: token) == "ANALYZE") else {
                return nil
            }
            words.append(
                words.isEmpty || token.kind == .symbol(UInt8(ascii: ".")) ? scanner.text(of: token) : quoted(scanner.name(of: token)))
        }
        // The temporary database belongs to the store, and statistics there would hide those of the main database.
        let name = words.dropFirst().first.map(folded) ?? ""
        guard !words.isEmpty, name != "\"temp\"", !name.hasPrefix("\"sqlite_temp_") else { return nil }
        sql = words.joined(separator: " ")
    }
}

/// Statistics for SQLite's query planner. They are local to this node.
///
/// Statistics become outdated, and they also affect the store's own statements: SQLite would scan a table that was once empty. So none are
/// kept for Patina's tables, and no table is recorded as small.
extension Connection {
    /// The minimum row count in the statistics. It makes a key lookup always look cheaper than a scan.
    static let fewestAnalyzedRows = 1_000
    /// The approximate number of entries that are sampled per index, so that ANALYZE does not block the writer for long.
    private static let analysisLimit = 10_000

    private static let isOwn = "instr(tbl, '\(Table.reservedInfix)') > 0"
    /// `stat` starts with the number of rows.
    private static let isSmall = "CAST(stat AS INTEGER) < \(fewestAnalyzedRows)"

    /// Runs the statement inside the open transaction.
    ///
    /// - Returns: true when the database has statistics, which other connections have to reload.
    func analyze(_ analysis: Analysis) throws(StoreError) -> Bool {
        try execute("PRAGMA analysis_limit = \(Self.analysisLimit)")
        try execute(analysis.sql)
        if try hasStatistics() {
            try execute("DELETE FROM main.sqlite_stat1 WHERE \(Self.isOwn)")
            try execute(
                """
                UPDATE main.sqlite_stat1 SET stat = '\(Self.fewestAnalyzedRows)' || substr(stat, instr(stat || ' ', ' '))
                WHERE \(Self.isSmall)
                """)
            // Connections load statistics with the schema. This makes them reload it: this one now, and the others after the commit.
            try execute("PRAGMA schema_version = \(try integer("PRAGMA schema_version") + 1)")
            try execute("ANALYZE main.sqlite_schema")
            return true
        }
        return false
    }

    private func hasStatistics() throws(StoreError) -> Bool { try hasTable("sqlite_stat1") }

    /// True when another program's ANALYZE has left statistics that `analyze` would have corrected.
    func hasForeignStatistics() throws(StoreError) -> Bool {
        guard try hasStatistics() else { return false }
        return try integer("SELECT EXISTS (SELECT 1 FROM main.sqlite_stat1 WHERE \(Self.isOwn) OR \(Self.isSmall))") != 0
    }
}
