import CSQLite
import Glibc

/// Replaces `instr`, `replace` and `trim`, which take quadratic time in SQLite, with equivalents that take linear time.
///
/// SQLite checks for interruption between VDBE instructions, and a function call is one instruction. So `instr` on a few megabytes would
/// block the connection for minutes, regardless of any timeout. LIKE and GLOB are not replaced, because SQLite uses indexes only for the
/// built-in ones; `Interrupter` limits their patterns instead.
enum LinearFunctions {
    private typealias Arguments = UnsafeMutablePointer<OpaquePointer?>
    private typealias Function = @convention(c) (OpaquePointer?, Int32, Arguments?) -> Void
    private typealias Bytes = UnsafePointer<UInt8>

    private struct Sides: OptionSet {
        let rawValue: Int
        static let left = Sides(rawValue: 1)
        static let right = Sides(rawValue: 2)
    }

    /// Call this before the connection caches any statement.
    static func install(on connection: Connection) throws(StoreError) {
        try add("instr", 2, to: connection) { call, _, arguments in LinearFunctions.find(call, arguments) }
        try add("replace", 3, to: connection) { call, _, arguments in LinearFunctions.replace(call, arguments) }
        try add("trim", 2, to: connection) { call, _, arguments in LinearFunctions.trim(call, arguments, [.left, .right]) }
        try add("ltrim", 2, to: connection) { call, _, arguments in LinearFunctions.trim(call, arguments, .left) }
        try add("rtrim", 2, to: connection) { call, _, arguments in LinearFunctions.trim(call, arguments, .right) }
        try add("substr", 2, to: connection) { call, _, arguments in SubstringFunction.answer(call, arguments) }
        try add("substring", 2, to: connection) { call, _, arguments in SubstringFunction.answer(call, arguments) }
    }

    private static func add(_ name: String, _ count: Int32, to connection: Connection, _ body: Function) throws(StoreError) {
        let code = sqlite3_create_function_v2(
            connection.handle, name, count, SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS,
            Unmanaged.passUnretained(connection.interrupter).toOpaque(), body, nil, nil, nil)
        guard code == SQLITE_OK else { throw .sqlite(code: code, message: "the function \(name) cannot be defined", sql: nil) }
    }

    private static func isContinuation(_ byte: UInt8) -> Bool { byte & 0xC0 == 0x80 }

    // MARK: instr

    private static func find(_ call: OpaquePointer?, _ arguments: Arguments?) {
        guard let text = arguments?[0], let part = arguments?[1] else { return }
        let (textType, partType) = (sqlite3_value_type(text), sqlite3_value_type(part))
        if textType == SQLITE_NULL || partType == SQLITE_NULL { return }
        guard sqlite3_value_bytes(part) > 0 else { return sqlite3_result_int(call, 1) }
        guard (textType == SQLITE_BLOB) != (partType == SQLITE_BLOB) else {
            return answer(call, text, part, isText: textType != SQLITE_BLOB)
        }
        // If only one argument is a blob, both are compared as text. Copies avoid converting the arguments in place.
        let copies = (sqlite3_value_dup(text), sqlite3_value_dup(part))
        defer {
            sqlite3_value_free(copies.0)
            sqlite3_value_free(copies.1)
        }
        guard let text = copies.0, let part = copies.1 else { return sqlite3_result_error_nomem(call) }
        answer(call, text, part, isText: true)
    }

    private static func answer(_ call: OpaquePointer?, _ text: OpaquePointer, _ part: OpaquePointer, isText: Bool) {
        let start = isText ? sqlite3_value_text(text) : sqlite3_value_blob(text)?.assumingMemoryBound(to: UInt8.self)
        let count = Int(sqlite3_value_bytes(text))
        let wanted = isText ? sqlite3_value_text(part) : sqlite3_value_blob(part)?.assumingMemoryBound(to: UInt8.self)
        let wantedCount = Int(sqlite3_value_bytes(part))
        guard let wanted, start != nil || count == 0 else { return sqlite3_result_error_nomem(call) }
        guard let start, wantedCount <= count else { return sqlite3_result_int(call, 0) }
        var place = 0
        if isText, isContinuation(wanted[0]) {
            // SQLite matches only at the start of the text and at character boundaries.
            if memcmp(start, wanted, wantedCount) != 0 { return sqlite3_result_int(call, 0) }
        } else {
            guard let found = memmem(start, count, wanted, wantedCount) else { return sqlite3_result_int(call, 0) }
            place = UnsafeRawPointer(found) - UnsafeRawPointer(start)
        }
        var number = place
        if isText, place > 0 {
            number = 0
            for index in 1...place where !isContinuation(start[index]) { number += 1 }
        }
        sqlite3_result_int(call, Int32(truncatingIfNeeded: number + 1))
    }

    // MARK: replace

    /// In older SQLite versions `replace(1, '', 'x')` returns a number.
    private static let keepsType: Bool = {
        guard let scratch = try? Connection.unguarded() else { return false }
        defer { scratch.close() }
        return (try? scratch.integer("SELECT typeof(replace(1, '', 'x')) = 'integer'")) == 1
    }()

    private static func replace(_ call: OpaquePointer?, _ arguments: Arguments?) {
        guard let arguments, let text = sqlite3_value_text(arguments[0]) else { return }
        let count = Int(sqlite3_value_bytes(arguments[0]))
        guard let pattern = sqlite3_value_text(arguments[1]) else { return }
        if pattern[0] == 0 { return keepsType ? sqlite3_result_value(call, arguments[0]) : give(call, text, count) }
        let patternCount = Int(sqlite3_value_bytes(arguments[1]))
        guard let new = sqlite3_value_text(arguments[2]) else { return }
        let newCount = sqlite3_value_bytes(arguments[2])
        guard var found = next(pattern, patternCount, text, count) else { return give(call, text, count) }
        let result = sqlite3_str_new(sqlite3_context_db_handle(call))
        var place = 0
        while true {
            append(text + place, found - place, to: result)
            append(new, Int(newCount), to: result)
            place = found + patternCount
            guard sqlite3_str_errcode(result) == SQLITE_OK, let following = next(pattern, patternCount, text + place, count - place) else {
                break
            }
            found = place + following
        }
        append(text + place, count - place, to: result)
        let (code, length) = (sqlite3_str_errcode(result), sqlite3_str_length(result))
        let whole = sqlite3_str_finish(result)
        switch code {
        case SQLITE_OK where whole == nil: sqlite3_result_text(call, "", 0, nil)
        case SQLITE_OK: sqlite3_result_text(call, whole, length) { sqlite3_free($0) }
        case SQLITE_TOOBIG: sqlite3_result_error_toobig(call)
        default: sqlite3_result_error_nomem(call)
        }
        if code != SQLITE_OK { sqlite3_free(whole) }
    }

    private static func next(_ pattern: Bytes, _ patternCount: Int, _ text: Bytes, _ count: Int) -> Int? {
        guard patternCount <= count, let found = memmem(text, count, pattern, patternCount) else { return nil }
        return UnsafeRawPointer(found) - UnsafeRawPointer(text)
    }

    private static func append(_ text: Bytes, _ count: Int, to result: OpaquePointer?) {
        text.withMemoryRebound(to: CChar.self, capacity: count) { sqlite3_str_append(result, $0, Int32(truncatingIfNeeded: count)) }
    }

    private static func give(_ call: OpaquePointer?, _ text: Bytes, _ count: Int) {
        text.withMemoryRebound(to: CChar.self, capacity: count) {
            sqlite3_result_text(call, $0, Int32(truncatingIfNeeded: count), patina_sqlite3_transient())
        }
    }

    // MARK: trim

    private static func trim(_ call: OpaquePointer?, _ arguments: Arguments?, _ sides: Sides) {
        guard let arguments, sqlite3_value_type(arguments[0]) != SQLITE_NULL, var text = sqlite3_value_text(arguments[0]) else { return }
        var count = Int(sqlite3_value_bytes(arguments[0]))
        guard let characters = sqlite3_value_text(arguments[1]) else { return }
        // A bit set of the single-byte characters to trim.
        var bytes: (UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0)
        var place = 0
        while characters[place] != 0 {
            let byte = characters[place]
            place += 1
            if byte >= 0xC0, isContinuation(characters[place]) { return trimLong(call, text, count, characters, sides) }
            let bit = UInt64(1) << UInt64(byte & 63)
            switch byte >> 6 {
            case 0: bytes.0 |= bit
            case 1: bytes.1 |= bit
            case 2: bytes.2 |= bit
            default: bytes.3 |= bit
            }
        }
        func has(_ byte: UInt8) -> Bool {
            let bits = byte < 128 ? (byte < 64 ? bytes.0 : bytes.1) : (byte < 192 ? bytes.2 : bytes.3)
            return bits >> UInt64(byte & 63) & 1 == 1
        }
        if sides.contains(.left) {
            while count > 0, has(text[0]) { (text, count) = (text + 1, count - 1) }
        }
        if sides.contains(.right) {
            while count > 0, has(text[count - 1]) { count -= 1 }
        }
        give(call, text, count)
    }

    /// The bytes that one call may compare: a few seconds of work.
    private static let work = 2_000_000_000

    /// Trims multi-byte characters. The first match in the list wins, because in invalid UTF-8 one may be a part of another.
    private static func trimLong(_ call: OpaquePointer?, _ text: Bytes, _ count: Int, _ characters: Bytes, _ sides: Sides) {
        guard let interrupter = sqlite3_user_data(call).map({ Unmanaged<Interrupter>.fromOpaque($0).takeUnretainedValue() }) else { return }
        var (text, count) = (text, count)
        var (compared, pause, isOver) = (0, 1 << 20, false)
        /// The length of the character to trim from one end; nil if there is none. The list is parsed again each time, because it may be as
        /// long as any text and an index of it would take many times that memory.
        func fitting(atEnd: Bool) -> Int? {
            var next = characters
            while count > 0, next[0] != 0 {
                let start = next
                next += 1
                if start[0] >= 0xC0 { while isContinuation(next[0]) { next += 1 } }
                let length = next - start
                compared += length
                if compared > pause {
                    pause = compared + (1 << 20)
                    isOver = compared > work || interrupter.endsStatement
                    if isOver { return nil }
                }
                if length <= count, memcmp(atEnd ? text + (count - length) : text, start, length) == 0 { return length }
            }
            return nil
        }
        if sides.contains(.left) {
            while let length = fitting(atEnd: false) { (text, count) = (text + length, count - length) }
        }
        if sides.contains(.right), !isOver {
            while let length = fitting(atEnd: true) { count -= length }
        }
        guard isOver else { return give(call, text, count) }
        if compared <= work { return sqlite3_result_error_code(call, SQLITE_INTERRUPT) }
        sqlite3_result_error(call, "trim() with this many different characters takes too long: split it into smaller calls", -1)
    }
}
