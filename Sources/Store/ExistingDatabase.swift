import CSQLite
import Glibc
import PatinaCore

/// Prepares a database file that was there before it became one of ours, while nothing of ours is in it yet.
struct ExistingDatabase {
    let connection: Connection
    let path: String
    /// What its owner should know.
    private(set) var notes: [String] = []
    private var origin: DatabaseOrigin

    /// Takes a database of Corrosion over. To be called before anything is written, so that one which is refused stays as it is.
    init(_ connection: Connection, path: String, _ options: StoreOptions) throws(StoreError) {
        self.connection = connection
        self.path = path
        sqlite3_busy_timeout(connection.handle, 5_000)
        try connection.checkLogPageSize()
        origin = try DatabaseOrigin(connection)
        guard origin == .corrosion, options.takesOverCorrosion else { return }
        try checkEncoding()
        if let reason = try CorrosionImport.reasonToSkipHistory(connection, path: path) {
            notes.append("\(path) is a database of Corrosion whose history cannot be kept, nor a way back: \(reason)")
            return
        }
        _ = try CorrosionImport.takeOver(connection, path: path, options.takeOver ?? ImportSettings())
        origin = .patina
        notes.append(
            "\(path) was a database of Corrosion and is taken over. The way back is \(CorrosionImport.keptPath(of: path)): remove it "
                + "when that is needed no more")
    }

    /// - Throws: `StoreError.corrupt` for one that cannot be taken over, with the way out.
    mutating func prepare() throws(StoreError) {
        guard origin == .corrosion || origin == .other else { return }
        try checkEncoding()
        try makeShrinkable()
    }

    // MARK: Encoding

    /// SQLite changes some characters when it converts between encodings, and keys with them.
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

    /// A database gives free pages back only when it was made to, or after a VACUUM; and that would renumber rows later on.
    private mutating func makeShrinkable() throws(StoreError) {
        guard try connection.integer("PRAGMA auto_vacuum") == 0 else { return }
        let bytes = try connection.integer("PRAGMA page_count") * connection.integer("PRAGMA page_size")
        let advice =
            "the file never gets smaller. To change that, run this before the first start: "
            + "sqlite3 '\(path)' 'PRAGMA auto_vacuum = INCREMENTAL; VACUUM'"
        // Once beside the file, once in the log.
        guard freeBytes > 2 * bytes + bytes / 4 else {
            notes.append("\(path): there is no room to rewrite the database, so that \(advice)")
            return
        }
        do throws(StoreError) {
            try connection.sparingMemory { () throws(StoreError) in
                try connection.execute("PRAGMA auto_vacuum = INCREMENTAL")
                try connection.execute("VACUUM")
            }
        } catch {
            if error.isFatal { throw error }
            notes.append("\(path): the database cannot be rewritten (\(error)), so that \(advice)")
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
