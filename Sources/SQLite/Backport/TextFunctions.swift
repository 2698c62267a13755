import CSQLite
import Glibc

/// Implements the text and blob functions that SQLite added from 3.41 to 3.50. `BackportedFunctions` lists the version of each.
enum TextFunctions {
    static func octetLength(_ call: OpaquePointer?, _ arguments: SQLArguments) {
        if sqlite3_value_type(arguments[0]) != SQLITE_NULL { sqlite3_result_int(call, sqlite3_value_bytes(arguments[0])) }
    }

    /// `concat`, and `concat_ws`, whose first argument is the separator.
    static func concatenate(_ call: OpaquePointer?, _ arguments: SQLArguments, isSeparated: Bool) throws(CallFailure) {
        guard arguments.count > (isSeparated ? 1 : 0) else { throw .argumentCount(isSeparated ? "concat_ws" : "concat") }
        var separator = UnsafeRawBufferPointer(start: nil, count: 0)
        if isSeparated {
            guard let given = try UnsafeRawBufferPointer.text(of: arguments[0]) else { return }
            separator = given
        }
        var result = SQLBytes(for: call)
        var isFirst = true
        for argument in arguments.dropFirst(isSeparated ? 1 : 0) {
            guard let text = try UnsafeRawBufferPointer.text(of: argument) else { continue }
            if !isFirst { try result.append(separator) }
            try result.append(text)
            isFirst = false
        }
        result.give(to: call, asText: true)
    }

    /// `if` and `iif` in a schema that a newer SQLite wrote. Elsewhere `SQLRewriter` turns them into CASE, which evaluates lazily.
    static func choose(_ call: OpaquePointer?, _ arguments: SQLArguments) throws(CallFailure) {
        guard arguments.count >= 2 else { throw .argumentCount("if") }
        for place in stride(from: 0, to: arguments.count - 1, by: 2) where sqlite3_value_double(arguments[place]) != 0 {
            return sqlite3_result_value(call, arguments[place + 1])
        }
        if arguments.count % 2 == 1 { sqlite3_result_value(call, arguments[arguments.count - 1]) }
    }

    // MARK: unhex

    static func unhex(_ call: OpaquePointer?, _ arguments: SQLArguments) throws(CallFailure) {
        let none = UnsafeRawBufferPointer(start: nil, count: 0)
        guard let text = try UnsafeRawBufferPointer.text(of: arguments[0]),
            let ignored = arguments.count > 1 ? try UnsafeRawBufferPointer.text(of: arguments[1]) : none
        else { return }
        if let refusal = CallCostLimit.refusal(of: "unhex", bytes: text.count, times: ignored.count, "characters") {
            throw .message(refusal)
        }
        var result = SQLBytes(for: call)
        var place = 0
        while text[padded: place] != 0 {
            if text[place].hexadecimalDigit != nil {
                guard let byte = text.hexadecimal(at: place, digits: 2) else { return }
                try result.append(byte: UInt8(byte))
                place += 2
                continue
            }
            var end = place + 1
            if text[place] >= 0xC0 { while text[padded: end] & 0xC0 == 0x80 { end += 1 } }
            guard let list = ignored.baseAddress, let start = text.baseAddress,
                memmem(list, ignored.count, start + place, end - place) != nil
            else { return }
            place = end
        }
        result.give(to: call, asText: false)
    }

    // MARK: unistr

    static func unescape(_ call: OpaquePointer?, _ arguments: SQLArguments) throws(CallFailure) {
        guard let text = try UnsafeRawBufferPointer.text(of: arguments[0]) else { return }
        var result = SQLBytes(for: call)
        var place = 0
        // Escapes after a NUL are not interpreted.
        while let found = text[place...].firstIndex(where: { $0 == 0 || $0.equals("\\") }), text[found] != 0 {
            try result.append(text[place..<found])
            let letter = text[padded: found + 1]
            if letter.equals("\\") {
                try result.append(byte: letter)
                place = found + 2
                continue
            }
            let (skipped, digits) = letter.equals("+") ? (2, 6) : letter.equals("u") ? (2, 4) : letter.equals("U") ? (2, 8) : (1, 4)
            guard let number = text.hexadecimal(at: found + skipped, digits: digits) else { throw .message("invalid Unicode escape") }
            try result.append(character: number)
            place = found + skipped + digits
        }
        try result.append(text[place...])
        result.give(to: call, asText: true)
    }

    /// `unistr_quote`: as `quote`, but text with control characters becomes a call of `unistr`.
    static func quote(_ call: OpaquePointer?, _ arguments: SQLArguments) throws(CallFailure) {
        let text = sqlite3_value_type(arguments[0]) == SQLITE_TEXT ? try UnsafeRawBufferPointer.text(of: arguments[0]) : nil
        guard let shown = text?.prefix(while: { $0 != 0 }), shown.contains(where: { $0 < 32 }) else {
            return try SideConnection.evaluate("quote(?1)", for: call) { (evaluation) throws(CallFailure) in
                try evaluation.bind(1, .value(arguments[0]))
                sqlite3_result_value(call, try evaluation.answer())
            }
        }
        var result = SQLBytes(for: call)
        try result.append("unistr('")
        for byte in shown {
            if byte.equals("'") || byte.equals("\\") { try result.append(byte: byte) }
            if byte < 32 { try result.append(escaping: byte) } else { try result.append(byte: byte) }
        }
        try result.append("')")
        result.give(to: call, asText: true)
    }
}
