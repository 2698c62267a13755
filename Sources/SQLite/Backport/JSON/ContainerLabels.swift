import CSQLite
import Glibc

/// Detects JSON text that uses an array or object as an object key, such as `{[1,"a"]:2}`.
///
/// SQLite before 3.45 accepts such text and then reads past its parsed nodes. That crashes the process or returns memory of other
/// statements, so the text is rejected before SQLite sees it.
enum ContainerLabels {
    /// True if an array or object precedes a colon, which never happens in valid JSON.
    static func occur(in text: UnsafeRawBufferPointer) -> Bool {
        guard let start = text.baseAddress else { return false }
        var place = 0
        // Nearly every colon follows a quote, so string boundaries rarely have to be tracked.
        while place < text.count, let colon = memchr(start + place, Int32(UInt8(ascii: ":")), text.count - place) {
            place = UnsafeRawPointer(colon) - start
            var before = place - 1
            while before >= 0, isBlank(text[before]) { before -= 1 }
            if before >= 0, isEnd(text[before]) { return occurOutsideStrings(text) }
            place += 1
        }
        return false
    }

    /// The same check for a function argument. A blob is read as text, as SQLite's functions do.
    static func occur(in value: OpaquePointer?) -> Bool {
        let type = sqlite3_value_type(value)
        guard type == SQLITE_TEXT || type == SQLITE_BLOB, let start = sqlite3_value_blob(value) else { return false }
        return occur(in: UnsafeRawBufferPointer(start: start, count: Int(sqlite3_value_bytes(value))))
    }

    private static func occurOutsideStrings(_ text: UnsafeRawBufferPointer) -> Bool {
        var (isInString, isEscaped, followsEnd) = (false, false, false)
        for byte in text {
            // SQLite stops reading at a NUL.
            if byte == 0 { break }
            if isInString {
                isInString = isEscaped || !byte.equals("\"")
                isEscaped = !isEscaped && byte.equals("\\")
            } else if !isBlank(byte) {
                if followsEnd, byte.equals(":") { return true }
                (isInString, followsEnd) = (byte.equals("\""), isEnd(byte))
            }
        }
        return false
    }

    private static func isEnd(_ byte: UInt8) -> Bool { byte.equals("]") || byte.equals("}") }

    private static func isBlank(_ byte: UInt8) -> Bool { byte <= UInt8(ascii: " ") }
}
