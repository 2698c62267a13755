import CSQLite

/// Implements `substr` and `substring` with two arguments, independently of the connection's length limit.
///
/// SQLite uses that limit as the missing third argument, which changes the result for a start far before the text. Clients and merges have
/// different limits and would compute different index entries. This version behaves like SQLite with its default limit.
enum SubstringFunction {
    private static let defaultLength = 1_000_000_000

    /// Older versions of SQLite use only the low 32 bits of the start.
    private static let truncatesStart: Bool = {
        guard let scratch = try? Connection.unguarded() else { return false }
        defer { scratch.close() }
        return (try? scratch.integer("SELECT length(substr('ab', 4294967298))")) == 1
    }()

    static func answer(_ call: OpaquePointer?, _ arguments: UnsafeMutablePointer<OpaquePointer?>?) {
        guard let arguments, sqlite3_value_type(arguments[1]) != SQLITE_NULL else { return }
        let start = truncatesStart ? Int(sqlite3_value_int(arguments[1])) : Int(sqlite3_value_int64(arguments[1]))
        let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        if sqlite3_value_type(arguments[0]) == SQLITE_BLOB {
            let size = Int(sqlite3_value_bytes(arguments[0]))
            guard let blob = sqlite3_value_blob(arguments[0]) else { return }
            let (skipped, taken) = span(from: start, size: size)
            let first = min(skipped, size)
            return sqlite3_result_blob(call, blob + first, Int32(min(taken, size - first)), transient)
        }
        guard let text = sqlite3_value_text(arguments[0]) else { return }
        let (skipped, taken) = span(from: start, size: start < 0 ? advance(text, by: .max).characters : 0)
        let first = advance(text, by: skipped).end
        let size = advance(first, by: taken).end - first
        sqlite3_result_text(call, UnsafeRawPointer(first).assumingMemoryBound(to: CChar.self), Int32(size), transient)
    }

    /// How many units to skip, and how many to take at most. `size` matters only for a start that counts from the end.
    private static func span(from start: Int, size: Int) -> (skipped: Int, taken: Int) {
        guard start < 0 else { return (max(start - 1, 0), defaultLength) }
        return (max(size + start, 0), max(defaultLength + min(size + start, 0), 0))
    }

    /// Skips characters as SQLite does, and stops at a NUL.
    private static func advance(_ text: UnsafePointer<UInt8>, by limit: Int) -> (end: UnsafePointer<UInt8>, characters: Int) {
        var (end, characters) = (text, 0)
        while end.pointee != 0, characters < limit {
            let isLeadByte = end.pointee >= 0xC0
            end += 1
            while isLeadByte, end.pointee & 0xC0 == 0x80 { end += 1 }
            characters += 1
        }
        return (end, characters)
    }
}
