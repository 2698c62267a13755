import Glibc

/// The statements of users that ran last, up to a limit. Few enough to be searched one by one.
///
/// Their memory is bounded, too: a compiled statement takes 10 to 40 times what its text does. One whose text is long has its values in
/// it, and will hardly come again.
package struct StatementCache {
    package static let longestText = 16 << 10
    /// Bytes of all of them: has room for a hundred INSERTs or UPDATEs of 200 columns, or as many queries of 60.
    static let allBytes = 4 << 20

    private struct Entry {
        let sql: String
        /// Of the text, so that only one that is equal is compared with it.
        let hash: UInt64
        let statement: PreparedStatement
    }

    package let limit: Int
    /// The one that ran last, apart from the others: most often it runs again.
    private var newest: (sql: String, statement: PreparedStatement)?
    /// The others; the one that ran last is at the end.
    private var statements: [Entry] = []
    /// Of all of them.
    package private(set) var bytes = 0

    package init(limit: Int) { self.limit = limit }

    private static func hash(_ sql: String) -> UInt64 {
        sql.utf8.withContiguousStorageIfAvailable { keyHash(UnsafeRawBufferPointer($0)) } ?? UInt64(sql.utf8.count)
    }

    /// Texts that Swift calls equal may spell a letter in two ways, which are two for SQLite.
    package static func haveSameBytes(_ left: String, _ right: String) -> Bool {
        let isSame = left.utf8.withContiguousStorageIfAvailable { left in
            right.utf8.withContiguousStorageIfAvailable { right in
                guard left.count == right.count, let one = left.baseAddress, let other = right.baseAddress else { return false }
                return one == other || memcmp(one, other, left.count) == 0
            }
        }
        return isSame == true
    }

    /// Takes a statement out, so that a cursor that is still open never shares it.
    package mutating func take(_ sql: String) -> PreparedStatement? {
        if let last = newest, Self.haveSameBytes(last.sql, sql) {
            newest = nil
            bytes -= last.statement.bytes
            return last.statement
        }
        let hash = Self.hash(sql)
        guard let index = statements.lastIndex(where: { $0.hash == hash && $0.sql == sql }) else { return nil }
        bytes -= statements[index].statement.bytes
        return statements.remove(at: index).statement
    }

    package mutating func put(_ statement: PreparedStatement, _ sql: String) {
        guard limit > 0, sql.utf8.count <= Self.longestText else { return }
        if let last = newest { statements.append(Entry(sql: last.sql, hash: Self.hash(last.sql), statement: last.statement)) }
        bytes += statement.bytes
        while let oldest = statements.first, statements.count >= limit || bytes > Self.allBytes {
            bytes -= oldest.statement.bytes
            statements.removeFirst()
        }
        newest = (sql, statement)
    }

    package mutating func removeAll() {
        newest = nil
        statements.removeAll()
        bytes = 0
    }
}
