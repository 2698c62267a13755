import CSQLite

/// A client's ANALYZE.
struct Analysis {
    /// The one statement of its text.
    let sql: String

    /// Nil for other texts. SQLite has found what it names.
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
        // The temporary database is the store's, and statistics there would hide those of the file.
        let name = words.dropFirst().first.map(folded) ?? ""
        guard !words.isEmpty, name != "\"temp\"", !name.hasPrefix("\"sqlite_temp_") else { return nil }
        sql = words.joined(separator: " ")
    }
}

/// Statistics for SQLite's planner. They are this node's: nothing of them is replicated.
///
/// They grow old, and the store's own statements are planned by them, too: of a table that was empty once SQLite would read all rows to
/// find one. So none are kept of the store's tables, and no table counts as small.
extension Connection {
    /// Rows that statistics give a table at least: so many that a search by key always looks cheaper than a scan.
    static let fewestAnalyzedRows = 1_000
    /// Entries of an index that are looked at, about. The rest is estimated, so that others do not wait long for the writer.
    private static let analysisLimit = 10_000

    private static let isOwn = "instr(tbl, '\(Table.reservedInfix)') > 0"
    /// `stat` is the number of rows, and behind it how many share a value.
    private static let isSmall = "CAST(stat AS INTEGER) < \(fewestAnalyzedRows)"

    /// Runs it within the open transaction, and is taken back with that.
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
            // Connections read statistics with the schema, and this makes them do so: this one at once, the others after the commit.
            try execute("PRAGMA schema_version = \(try integer("PRAGMA schema_version") + 1)")
            try execute("ANALYZE main.sqlite_schema")
            return true
        }
        return false
    }

    private func hasStatistics() throws(StoreError) -> Bool {
        try integer("SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_stat1')") != 0
    }

    /// True when another program's ANALYZE has left what ours does not.
    func hasStatisticsOfOthers() throws(StoreError) -> Bool {
        guard try hasStatistics() else { return false }
        return try integer("SELECT EXISTS (SELECT 1 FROM main.sqlite_stat1 WHERE \(Self.isOwn) OR \(Self.isSmall))") != 0
    }
}
