import CSQLite
import Glibc
import PatinaCore

/// Prepares an existing plain SQLite or Corrosion database before Patina's tables are added to it.
struct ExistingDatabase {
    let connection: Connection
    let path: String
    /// Messages for the operator.
    private(set) var notes: [String] = []
    private var origin: DatabaseOrigin

    /// Imports a Corrosion database. It must be called before anything is written, so that a refused database stays unchanged.
    init(_ connection: Connection, path: String, _ options: StoreOptions) throws(StoreError) {
        self.connection = connection
        self.path = path
        sqlite3_busy_timeout(connection.handle, 5_000)
        try connection.checkLogPageSize()
        origin = try DatabaseOrigin(connection)
        guard origin == .corrosion, options.takesOverCorrosion else { return }
        try checkEncoding()
        if let reason = try CorrosionImport.reasonToSkipHistory(connection, path: path) {
            notes.append("\(path) is a Corrosion database, and is imported without its history and without keeping the original: \(reason)")
            return
        }
        _ = try CorrosionImport.takeOver(connection, path: path, options.takeOver ?? ImportSettings())
        origin = .patina
        notes.append(
            "\(path) was a Corrosion database and has been imported. The original is kept as "
                + "\(CorrosionImport.keptPath(of: path)): remove it when you no longer need to roll back")
    }

    /// - Throws: `StoreError.corrupt` for a database that cannot be used. The message says how to convert it.
    mutating func prepare() throws(StoreError) {
        guard origin == .corrosion || origin == .other else { return }
        try checkEncoding()
        try makeShrinkable()
    }

    // MARK: Encoding

    /// Only UTF-8 is supported, because SQLite's conversion between encodings changes some characters, and thus keys.
    private func checkEncoding() throws(StoreError) {
        let statement = try connection.prepareUncached("PRAGMA encoding")
        defer { statement.reset() }
        guard try statement.step() else { return }
        let encoding = statement.text(0)
        guard encoding != "UTF-8" else { return }
        throw .corrupt(
            message: "\(path): the database's encoding is \(encoding), and only UTF-8 is replicated. Convert it: "
                + "sqlite3 '\(path)' .dump | sqlite3 '\(path).utf8' && mv '\(path).utf8' '\(path)'")
    }

    // MARK: Free space

    /// Enables incremental vacuum. That requires a VACUUM, which must run now because it may change rowids.
    private mutating func makeShrinkable() throws(StoreError) {
        guard try connection.integer("PRAGMA auto_vacuum") == 0 else { return }
        let bytes = try connection.integer("PRAGMA page_count") * connection.integer("PRAGMA page_size")
        let advice =
            "the file will never shrink. To change that, run this before the first start: sqlite3 '\(path)' 'PRAGMA "
            + "auto_vacuum = INCREMENTAL; VACUUM'"
        // VACUUM needs one temporary copy, and another in the WAL.
        guard freeBytes > 2 * bytes + bytes / 4 else {
            notes.append("\(path): there is not enough disk space to rewrite the database, so \(advice)")
            return
        }
        do throws(StoreError) {
            try connection.sparingMemory { () throws(StoreError) in
                try connection.execute("PRAGMA auto_vacuum = INCREMENTAL")
                try connection.execute("VACUUM")
            }
        } catch {
            if error.isFatal { throw error }
            notes.append("\(path): the database cannot be rewritten (\(error)), so \(advice)")
        }
    }

    private var freeBytes: Int64 {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else { return 0 }
        return Int64(clamping: status.f_bavail) * Int64(clamping: status.f_frsize)
    }
}

extension Connection {
    /// Drops triggers, then indexes and tables, that a condition on `sqlite_schema` selects.
    func dropAll(where condition: String) throws(StoreError) {
        let statement = try prepareUncached(
            """
            SELECT type, name FROM sqlite_schema WHERE type IN ('trigger', 'index', 'table') AND sql IS NOT NULL AND (\(condition))
            ORDER BY CASE type WHEN 'trigger' THEN 0 WHEN 'index' THEN 1 ELSE 2 END, name
            """)
        var drops: [String] = []
        while try statement.step() { drops.append("DROP \(statement.text(0)) \(quoted(statement.text(1)))") }
        for drop in drops { try execute(drop) }
    }
}
