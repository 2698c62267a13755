import Glibc
import PatinaCore

/// An LRU cache of compiled client statements, small enough for a linear search.
///
/// Its memory is bounded too, because a compiled statement is 10 to 40 times as large as its text. Long statements are not cached: they
/// contain literal values and are unlikely to recur.
package struct StatementCache {
    package static let longestText = 16 << 10
    /// The total size limit. It fits 100 INSERTs or UPDATEs of 200 columns, or 100 queries of 60 columns.
    static let allBytes = 4 << 20

    private struct Entry {
        let sql: String
        /// The hash of the text, which avoids most string comparisons.
        let hash: UInt64
        let statement: PreparedStatement
    }

    let limit: Int
    /// The most recent statement, kept separately because it is the most likely to run again.
    private var newest: (sql: String, statement: PreparedStatement)?
    /// The other statements, oldest first.
    private var statements: [Entry] = []
    /// The total size of the cached statements.
    private(set) var bytes = 0

    init(limit: Int) { self.limit = limit }

    private static func hash(_ sql: String) -> UInt64 {
        sql.utf8.withContiguousStorageIfAvailable { keyHash(UnsafeRawBufferPointer($0)) } ?? UInt64(sql.utf8.count)
    }

    /// Removes and returns a statement, so that an open cursor never shares it.
    mutating func take(_ sql: String) -> PreparedStatement? {
        if let last = newest, last.sql === sql {
            newest = nil
            bytes -= last.statement.bytes
            return last.statement
        }
        let hash = Self.hash(sql)
        guard let index = statements.lastIndex(where: { $0.hash == hash && $0.sql === sql }) else { return nil }
        bytes -= statements[index].statement.bytes
        return statements.remove(at: index).statement
    }

    mutating func put(_ statement: PreparedStatement, _ sql: String) {
        guard limit > 0, sql.utf8.count <= Self.longestText else { return }
        if let last = newest { statements.append(Entry(sql: last.sql, hash: Self.hash(last.sql), statement: last.statement)) }
        bytes += statement.bytes
        while let oldest = statements.first, statements.count >= limit || bytes > Self.allBytes {
            bytes -= oldest.statement.bytes
            statements.removeFirst()
        }
        newest = (sql, statement)
    }

    mutating func removeAll() {
        newest = nil
        statements.removeAll()
        bytes = 0
    }
}
