import CSQLite
import Glibc

/// The arguments of a call of an SQL function.
package typealias SQLArguments = UnsafeBufferPointer<OpaquePointer?>

/// The error of an SQL function that is implemented in Swift.
enum CallFailure: Error {
    case message(String)
    /// A SQLite result code: out of memory, too big, or interrupted.
    case code(Int32)

    static let malformedJSON = CallFailure.message("malformed JSON")

    static func argumentCount(_ function: String) -> CallFailure { .message("wrong number of arguments to function \(function)()") }

    /// Runs the body of a function and reports its error to SQLite.
    static func reporting(to call: OpaquePointer?, _ body: () throws(CallFailure) -> Void) {
        do { try body() } catch {
            switch error {
            case .message(let text): sqlite3_result_error(call, text, -1)
            case .code(SQLITE_NOMEM): sqlite3_result_error_nomem(call)
            case .code(SQLITE_TOOBIG): sqlite3_result_error_toobig(call)
            case .code(let code): sqlite3_result_error_code(call, code)
            }
        }
    }
}

/// A growable buffer for the result of an SQL function. It uses SQLite's allocator, so `QueryMemory` counts it, and it enforces the
/// connection's length limit.
struct SQLBytes: ~Copyable {
    private var start: UnsafeMutableRawPointer?
    private var capacity = 0
    private(set) var count = 0
    private let limit: Int

    init(limit: Int) { self.limit = limit }
    init(for call: OpaquePointer?) { limit = Int(sqlite3_limit(sqlite3_context_db_handle(call), SQLITE_LIMIT_LENGTH, -1)) }

    deinit { sqlite3_free(start) }

    /// Valid until the next change.
    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count) }

    /// Replaces a range with `new` uninitialized bytes and returns their address.
    mutating func replace(_ part: Range<Int>, withSpaceFor new: Int) throws(CallFailure) -> UnsafeMutableRawPointer {
        let needed = count - part.count + new
        guard needed <= limit else { throw .code(SQLITE_TOOBIG) }
        if needed > capacity || start == nil {
            let larger = max(needed, min(limit, capacity + capacity / 2), 64)
            guard let grown = sqlite3_realloc64(start, UInt64(larger)) else { throw .code(SQLITE_NOMEM) }
            (start, capacity) = (grown, larger)
        }
        guard let start else { throw .code(SQLITE_NOMEM) }
        if new != part.count, part.upperBound < count {
            memmove(start + part.lowerBound + new, start + part.upperBound, count - part.upperBound)
        }
        count = needed
        return start + part.lowerBound
    }

    mutating func append(_ more: UnsafeRawBufferPointer) throws(CallFailure) {
        guard let source = more.baseAddress, more.count > 0 else { return }
        try replace(count..<count, withSpaceFor: more.count).copyMemory(from: source, byteCount: more.count)
    }

    mutating func append(_ more: Slice<UnsafeRawBufferPointer>) throws(CallFailure) { try append(UnsafeRawBufferPointer(rebasing: more)) }

    mutating func append(_ text: StaticString) throws(CallFailure) {
        try append(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    mutating func append(byte: UInt8) throws(CallFailure) {
        try replace(count..<count, withSpaceFor: 1).storeBytes(of: byte, as: UInt8.self)
    }

    /// `\u001f`
    mutating func append(escaping byte: UInt8) throws(CallFailure) {
        try append("\\u00")
        for digit in [byte >> 4, byte & 15] { try append(byte: digit < 10 ? 48 + digit : 87 + digit) }
    }

    /// Appends a code point as UTF-8, even if it is not a valid Unicode scalar.
    mutating func append(character number: UInt32) throws(CallFailure) {
        if number < 0x80 { return try append(byte: UInt8(number)) }
        let (lead, following): (UInt32, Int) = number < 0x800 ? (0xC0, 1) : number < 0x10000 ? (0xE0, 2) : (0xF0, 3)
        try append(byte: UInt8(lead | (number >> (6 * following)) & (0x3F >> following)))
        for place in (0..<following).reversed() { try append(byte: UInt8(0x80 | (number >> (6 * place)) & 0x3F)) }
    }

    mutating func removeAll() { count = 0 }

    /// Transfers the buffer to SQLite as the result of a call, without copying. The buffer is empty afterwards.
    mutating func give(to call: OpaquePointer?, asText: Bool) {
        defer { (start, capacity, count) = (nil, 0, 0) }
        guard let start else { return asText ? sqlite3_result_text(call, "", 0, nil) : sqlite3_result_zeroblob(call, 0) }
        if asText {
            sqlite3_result_text64(call, start.assumingMemoryBound(to: CChar.self), UInt64(count), { sqlite3_free($0) }, UInt8(SQLITE_UTF8))
        } else {
            sqlite3_result_blob64(call, start, UInt64(count)) { sqlite3_free($0) }
        }
    }
}

extension UnsafeRawBufferPointer {
    /// A value as NUL-terminated text; nil for NULL. This converts a blob in place, which also affects later rows if it is a constant.
    static func text(of value: OpaquePointer?) throws(CallFailure) -> UnsafeRawBufferPointer? {
        if sqlite3_value_type(value) == SQLITE_NULL { return nil }
        guard let text = sqlite3_value_text(value) else { throw .code(SQLITE_NOMEM) }
        return UnsafeRawBufferPointer(start: text, count: Int(sqlite3_value_bytes(value)))
    }

    /// The byte at an offset, or zero past the end.
    subscript(padded place: Int) -> UInt8 { place < count ? self[place] : 0 }

    /// Parses this many hexadecimal digits; nil if there are fewer.
    func hexadecimal(at place: Int, digits: Int) -> UInt32? {
        var number: UInt32 = 0
        for offset in 0..<digits {
            guard let digit = self[padded: place + offset].hexadecimalDigit else { return nil }
            number = number << 4 | UInt32(digit)
        }
        return number
    }
}

extension UInt8 {
    var isDecimalDigit: Bool { self >= 48 && self <= 57 }
    var hexadecimalDigit: UInt8? { isDecimalDigit ? self - 48 : self | 32 >= 97 && self | 32 <= 102 ? (self | 32) - 87 : nil }

    /// Whether the byte is this ASCII character.
    func equals(_ letter: Unicode.Scalar) -> Bool { UInt32(self) == letter.value }
}
