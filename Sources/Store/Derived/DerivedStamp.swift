import CSQLite
import Glibc
import PatinaCore

/// Records in `__patina_meta` which code computed the database's `DerivedData`, such as expression indexes. Without a stamp, that data is
/// rebuilt.
///
/// Even deterministic functions differ between SQLite versions (sqlite.org/staleexpridx.html). The stamp also names the last opening:
/// earlier Patina builds ignore it, and may have run the database with any SQLite since.
enum DerivedStamp {
    /// Raise this when a SQL function that Patina defines or replaces changes a result, or starts or stops raising an error.
    static let functionRevision = 3
    static let key = "derived-by"

    /// Compile options change results too (`SQLITE_LIKE_DOESNT_MATCH_BLOBS`), and the C library computes `pow` and `sin`.
    private static let code: String = {
        var hasher = Fingerprint.Hasher(seed: 0)
        var number: Int32 = 0
        while let option = sqlite3_compileoption_get(number) {
            hasher.combine(String(cString: option))
            number += 1
        }
        var library = [UInt8](repeating: 0, count: 64)
        _ = library.withUnsafeMutableBytes {
            confstr(Int32(_CS_GNU_LIBC_VERSION), $0.baseAddress?.assumingMemoryBound(to: CChar.self), $0.count)
        }
        hasher.combine(library)
        // The port's `lower` and its patterns use Swift's Unicode tables. Each version of Unicode assigns more of this plane.
        let sample = stride(from: UInt32(0x10000), to: 0x20000, by: 16)
        hasher.combine(String(sample.count { Unicode.Scalar($0)?.properties.age != nil }))
        return "SQLite \(SQLiteLibrary.version) \(String(cString: sqlite3_sourceid())), build \(String(hasher.finish().low, radix: 16)), "
            + "functions \(functionRevision)"
    }()

    private static func text(_ actor: ActorID, _ generation: UInt64) -> String { "\(code), opening \(actor)/\(generation)" }

    static func read(_ connection: Connection) throws(StoreError) -> String? {
        let statement = try connection.prepareUncached("SELECT value FROM __patina_meta WHERE key = '\(key)'")
        return try statement.step() ? statement.text(0) : nil
    }

    /// True when this code computed the derived data and no other has opened the database since.
    static func isCurrent(_ connection: Connection, _ actor: ActorID, generation: UInt64) throws(StoreError) -> Bool {
        try read(connection) == text(actor, generation)
    }

    static func write(_ connection: Connection, _ actor: ActorID, generation: UInt64) throws(StoreError) {
        try connection.execute("INSERT OR REPLACE INTO __patina_meta VALUES ('\(key)', \(quotedText(text(actor, generation))))")
    }

    static func remove(_ connection: Connection) throws(StoreError) {
        try connection.execute("DELETE FROM __patina_meta WHERE key = '\(key)'")
    }

    /// Carries the stamp over to a new opening, or removes it if a rebuild is needed. Runs in the transaction that counts the opening.
    static func advance(_ connection: Connection, _ actor: ActorID, from previous: UInt64, to generation: UInt64) throws(StoreError) {
        if try !isCurrent(connection, actor, generation: previous) {
            // Whether a replicated table has `UnwrittenCells` is known only when the catalog is loaded.
            guard try connection.integer("SELECT count(*) FROM __patina_tables") == 0, try DerivedData(connection).isEmpty else {
                return try remove(connection)
            }
        }
        try write(connection, actor, generation: generation)
    }
}
