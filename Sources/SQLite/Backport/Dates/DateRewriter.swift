import CSQLite
import PatinaCore

/// Rewrites the calls of date functions in SQL text so that the installed SQLite supports their modifiers and formats.
///
/// SQLite silently returns NULL for an unknown modifier, and `subsec` is unknown before 3.42. The functions cannot be replaced, because
/// only the built-in ones detect when an index or a generated column reads the current time. So the text is changed: `subsec` becomes a
/// format, and non-literal arguments are wrapped in functions that validate them.
///
/// The translation can go once SQLite 3.46 is the minimum. The error for an unknown modifier applies to every version.
package struct DateRewriter {
    /// Validates a modifier and returns it. An unsupported `subsec` becomes a no-op; with a second argument it is also reported to
    /// `resultFunction`.
    static let modifierFunction = "patina_date_modifier"
    /// Returns a `strftime` format using only specifiers that this SQLite supports, or fails with the missing one.
    static let formatFunction = "patina_date_format"
    /// Strips fractional seconds from its second argument, unless a modifier requested them or the first argument is 1.
    static let resultFunction = "patina_date_result"

    /// The text to compile.
    package private(set) var text: [UInt8] = []
    package private(set) var changes: [RewrittenCall] = []

    private struct Argument {
        var range: Range<Int>
        /// The argument's only token; nil if the argument is more than one token.
        var token: SQLScanner.Token?
    }

    private struct Call {
        var function: String
        var name: Range<Int>
        var arguments: [Argument] = []
        /// The first and last tokens of the current argument so far.
        var first: SQLScanner.Token?
        var last: SQLScanner.Token?

        mutating func take(_ token: SQLScanner.Token) {
            if first == nil { first = token }
            last = token
        }

        mutating func endArgument() {
            guard let first, let last else { return }
            arguments.append(Argument(range: first.range.lowerBound..<last.range.upperBound, token: first == last ? first : nil))
            (self.first, self.last) = (nil, nil)
        }
    }

    private struct Edit {
        var range: Range<Int>
        var text: String
        /// Orders edits at the same offset: closing text first (innermost first), then opening text (outermost first).
        var order: Int
    }

    static let functions: Set<String> = ["date", "time", "datetime", "julianday", "unixepoch", "strftime"]

    private let source: [UInt8]
    private let scanner: SQLScanner
    private let isSchema: Bool
    private let modifiers: DateModifiers
    private var edits: [Edit] = []

    /// Returns nil if the text needs no change. Throws for an invalid modifier.
    ///
    /// - Parameters:
    ///   - isSchema: true for CREATE TABLE and CREATE INDEX, where only unsupported literals are rewritten or checked.
    ///   - version: SQLite's version number.
    package init?(_ sql: [UInt8], isSchema: Bool = false, version: Int32 = sqlite3_libversion_number()) throws(StoreError) {
        guard sql.withUnsafeBytes({ Self.mayCall($0) }) else { return nil }
        source = sql
        scanner = SQLScanner(sql)
        modifiers = DateModifiers(version: version)
        self.isSchema = isSchema
        try change()
        if changes.isEmpty { return nil }
    }

    /// A cheap filter that examines only parentheses and is false for nearly all statements.
    package static func mayBe(in sql: String) -> Bool {
        sql.utf8.withContiguousStorageIfAvailable { mayCall(UnsafeRawBufferPointer($0)) } ?? true
    }

    /// Searches for a parenthesis after a comment, or after the last letters of a rewritable function name, quoted or not.
    static func mayCall(_ text: UnsafeRawBufferPointer) -> Bool {
        for place in text.indices where text[place] == UInt8(ascii: "(") {
            var end = place
            while end > 0, text[end - 1] <= 32 { end -= 1 }
            guard end > 4 else { continue }
            if text[end - 1].equals("/") { return true }
            if text[end - 1].equals("\"") || text[end - 1].equals("`") || text[end - 1].equals("]") { end -= 1 }
            switch (text[end - 4] | 32, text[end - 3] | 32, text[end - 2] | 32, text[end - 1] | 32) {
            case (0x64, 0x61, 0x74, 0x65), (0x74, 0x69, 0x6D, 0x65), (0x6E, 0x64, 0x61, 0x79), (0x70, 0x6F, 0x63, 0x68): return true
            case (_, _, 0x69, 0x66), (0x64, 0x69, 0x66, 0x66), (0x65, 0x61, 0x63, 0x68), (0x74, 0x72, 0x65, 0x65), (0x61, 0x6C, 0x69, 0x64):
                return true
            default: continue
            }
        }
        return false
    }

    private mutating func change() throws(StoreError) {
        var scanner = scanner
        // Nil for a parenthesis that is not a call of a date function.
        var open: [Call?] = []
        var calls = 0
        var outermost = 0
        var copied = 0
        var before: SQLScanner.Token?
        var last: SQLScanner.Token?
        while let token = scanner.next() {
            switch token.kind {
            case .symbol(UInt8(ascii: "(")):
                if !open.isEmpty { open[open.count - 1]?.take(token) }
                let call = last.flatMap { self.call(named: $0, behind: before) }
                if let call {
                    if calls == 0 { outermost = call.name.lowerBound }
                    calls += 1
                }
                open.append(call)
            case .symbol(UInt8(ascii: ")")):
                if var call = open.popLast() ?? nil {
                    calls -= 1
                    call.endArgument()
                    if !Self.isList(behind: scanner) { try rewrite(call, end: token.range.upperBound) }
                    if calls == 0 { finish(outermost..<token.range.upperBound, &copied) }
                }
                if !open.isEmpty { open[open.count - 1]?.take(token) }
            case .symbol(UInt8(ascii: ",")):
                if !open.isEmpty { open[open.count - 1]?.endArgument() }
            default:
                if !open.isEmpty { open[open.count - 1]?.take(token) }
            }
            (before, last) = (last, token)
        }
        text += source[copied...]
    }

    private func call(named name: SQLScanner.Token, behind before: SQLScanner.Token?) -> Call? {
        guard name.kind == .word || name.kind == .quotedName else { return nil }
        let function = folded(scanner.name(of: name))
        guard Self.functions.contains(function) else { return nil }
        if let before, Self.namesTable(scanner.text(of: before), isSchema: isSchema) { return nil }
        return Call(function: function, name: name.range)
    }

    /// True if `name(` after this keyword is a table with a column list. After the ON of a join it is a call.
    static func namesTable(_ word: String, isSchema: Bool) -> Bool {
        ["INTO", ".", "TABLE", "EXISTS", "REFERENCES"].contains(word) || (isSchema && word == "ON")
    }

    /// True for `WITH date (a, b) AS (SELECT …`.
    static func isList(behind scanner: SQLScanner) -> Bool {
        var following = scanner
        guard let first = following.next(), first.kind == .word, scanner.text(of: first) == "AS", let second = following.next() else {
            return false
        }
        return second.kind == .symbol(UInt8(ascii: "(")) || ["NOT", "MATERIALIZED"].contains(scanner.text(of: second))
    }

    // MARK: Edits

    private mutating func rewrite(_ call: Call, end: Int) throws(StoreError) {
        let hasFormat = call.function == "strftime"
        if hasFormat, let format = call.arguments.first { try check(format: format) }
        guard call.arguments.count > (hasFormat ? 1 : 0) else { return }
        let format = hasFormat ? call.arguments[0] : nil
        let mayShow = !modifiers.knowsFractions && ["time", "datetime", "unixepoch"].contains(call.function)
        var (showsFractions, isOpen) = (false, false)
        for (place, argument) in call.arguments.enumerated().dropFirst(hasFormat ? 1 : 0) {
            let isTime = place == (hasFormat ? 1 : 0)
            let literal = argument.token.flatMap { $0.kind == .string || $0.kind == .quotedName ? scanner.name(of: $0) : nil }
            if let literal, !modifiers.knowsFractions, DateModifiers.isFraction(literal) {
                showsFractions = true
                if isTime {
                    replace(argument.range, by: "'now'")
                } else {
                    replace(call.arguments[place - 1].range.upperBound..<argument.range.upperBound, by: "")
                }
            } else if !isTime {
                if try check(argument, mayShow) { isOpen = true }
            }
        }
        // Only at run time is it known whether the result has fractional seconds.
        let (prefix, suffix) = isOpen && mayShow ? ("\(Self.resultFunction)(\(showsFractions ? 1 : 0), ", ")") : ("", "")
        guard showsFractions || !prefix.isEmpty else { return }
        switch call.function {
        case "time", "datetime":
            replace(call.name, by: prefix + "strftime")
            let format = call.function == "time" ? "'%H:%M:%f', " : "'%Y-%m-%d %H:%M:%f', "
            insert(format, at: call.arguments[0].range.lowerBound, opens: true)
            insert(suffix, at: end)
        case "unixepoch":
            replace(call.name, by: prefix + "round((julianday")
            insert(" - 2440587.5) * 86400.0, 3)" + suffix, at: end)
        case "strftime": try showFractions(format, call, end: end)
        default: break
        }
    }

    /// `subsec` affects only the specifier `%s`.
    private mutating func showFractions(_ format: Argument?, _ call: Call, end: Int) throws(StoreError) {
        guard let format, let token = format.token, token.kind == .string else { return }
        let written = scanner.name(of: token)
        guard written.contains("%s") else { return }
        guard written == "%s" else {
            throw refuse(
                "SQLite \(modifiers.versionText) does not support 'subsec' in a strftime() format that combines %s with other "
                    + "text: select %s as a separate column"
            )
        }
        replace(call.name, by: "printf('%.3f', (julianday")
        replace(format.range.lowerBound..<call.arguments[1].range.lowerBound, by: "")
        insert(" - 2440587.5) * 86400.0)", at: end)
    }

    /// Replaces unsupported format specifiers with equivalent supported ones.
    private mutating func check(format: Argument) throws(StoreError) {
        if let token = format.token, token.kind == .word, scanner.text(of: token) == "NULL" { return }
        guard let token = format.token, token.kind == .string else {
            // A non-literal, which includes double-quoted text, is checked at run time. SQLite does not allow that function in a schema.
            if isSchema { return }
            insert("\(Self.formatFunction)(", at: format.range.lowerBound, opens: true)
            return insert(")", at: format.range.upperBound)
        }
        let written = String(decoding: source[token.range], as: UTF8.self)
        switch DateFormats.fit(String(written.dropFirst().dropLast()), modifiers) {
        case .refused(let reason): throw refuse(reason)
        case .format(let text): if text.utf8.count != written.utf8.count - 2 { replace(format.range, by: "'\(text)'") }
        }
    }

    /// Checks a modifier. Returns true for a non-literal, which is checked at run time.
    private mutating func check(_ argument: Argument, _ mayShow: Bool) throws(StoreError) -> Bool {
        if let token = argument.token {
            if token.kind == .string {
                let modifier = scanner.name(of: token)
                if !modifiers.know(modifier) { throw refuse(modifiers.unknown(modifier)) }
                return false
            }
            if token.kind == .word, scanner.text(of: token) == "NULL" { return false }
        }
        // SQLite does not allow the checking function in a schema.
        if isSchema { return false }
        insert("\(Self.modifierFunction)(", at: argument.range.lowerBound, opens: true)
        insert(mayShow ? ", 1)" : ")", at: argument.range.upperBound)
        return true
    }

    private func refuse(_ message: String) -> StoreError {
        .statementRefused(message: message, sql: String(decoding: source, as: UTF8.self))
    }

    private mutating func insert(_ text: String, at place: Int, opens: Bool = false) {
        edits.append(Edit(range: place..<place, text: text, order: opens ? Int.max - edits.count : edits.count))
    }

    private mutating func replace(_ range: Range<Int>, by text: String) {
        edits.append(Edit(range: range, text: text, order: Int.max))
    }

    /// Outputs an outermost call with the edits of all nested calls.
    private mutating func finish(_ range: Range<Int>, _ copied: inout Int) {
        if edits.isEmpty { return }
        text += source[copied..<range.lowerBound]
        let start = text.count
        var position = range.lowerBound
        for edit in edits.sorted(by: { ($0.range.lowerBound, $0.order) < ($1.range.lowerBound, $1.order) }) {
            text += source[position..<edit.range.lowerBound]
            text += Array(edit.text.utf8)
            position = edit.range.upperBound
        }
        text += source[position..<range.upperBound]
        copied = range.upperBound
        edits.removeAll(keepingCapacity: true)
        let old = String(decoding: source[range], as: UTF8.self)
        // A multi-row INSERT repeats the same call in each row.
        let isKnown = changes.last?.old === old
        // A marker comment distinguishes the rewrite from an identical call that the client wrote.
        if !isSchema, let behind = text[start...].firstIndex(of: UInt8(ascii: "(")) {
            text.insert(contentsOf: Array("/*\(isKnown ? changes.count - 1 : changes.count)*/".utf8), at: behind + 1)
        }
        if !isKnown { changes.append(RewrittenCall(new: String(decoding: text[start...], as: UTF8.self), old: old)) }
    }
}

/// The date modifiers that a given SQLite version supports.
struct DateModifiers {
    let version: Int32

    init(version: Int32 = sqlite3_libversion_number()) { self.version = version }

    /// `subsec`
    var knowsFractions: Bool { version >= 3_042_000 }
    var versionText: String { "\(version / 1_000_000).\(version / 1_000 % 1_000).\(version % 1_000)" }

    static func isFraction(_ modifier: String) -> Bool { ["subsec", "subsecond"].contains(folded(modifier)) }

    func unknown(_ modifier: String) -> String {
        let shown = modifier.utf8.count > 60 ? modifier.prefix(50) + "…" : modifier[...]
        if folded(modifier) == "floor" || CalendarShift(modifier)?.rest.isEmpty == false {
            return "SQLite \(versionText) does not support the date modifier '\(shown)' as a value: write it as a string literal"
        }
        return "SQLite \(versionText) does not support the date modifier '\(shown)': valid modifiers include '+1 day', 'start of "
            + "month', 'weekday 0', 'unixepoch' and 'subsec'"
    }

    /// Whether this SQLite version accepts the modifier.
    func know(_ modifier: String) -> Bool {
        let text = folded(modifier)
        switch text {
        case "auto", "julianday", "localtime", "start of day", "start of month", "start of year", "unixepoch", "utc": return true
        case "subsec", "subsecond": return knowsFractions
        case "ceiling", "floor": return version >= 3_046_000
        default: break
        }
        if text.hasPrefix("weekday ") {
            let day = Double(text.dropFirst(8).filter { $0 != " " }) ?? -1
            return day >= 0 && day < 7 && day == day.rounded(.down)
        }
        return knowShift(Array(text.utf8))
    }

    /// `+5 days`, `-01:30`, and since 3.43 `+0001-02-03 04:05`.
    private func knowShift(_ text: [UInt8]) -> Bool {
        guard let first = text.first else { return false }
        let hasSign = first == UInt8(ascii: "+") || first == UInt8(ascii: "-")
        let start = hasSign ? 1 : 0
        func isDigit(_ byte: UInt8) -> Bool { (48...57).contains(byte) }
        guard start < text.count, isDigit(text[start]) || (hasSign && text[start] == UInt8(ascii: ".")) else { return false }
        if start + 2 < text.count, isDigit(text[start + 1]), text[start + 2] == UInt8(ascii: ":") { return true }
        let years = text[start...].prefix { isDigit($0) }.count
        if hasSign, 4...5 ~= years, start + years < text.count, text[start + years] == UInt8(ascii: "-") { return version >= 3_043_000 }
        let number = text.prefix { !(9...13).contains($0) && $0 != 32 }
        guard Double(String(decoding: number, as: UTF8.self)) != nil else { return false }
        let unit = String(decoding: text[number.count...].drop { (9...13).contains($0) || $0 == 32 }, as: UTF8.self)
        return ["second", "minute", "hour", "day", "month", "year"].contains { unit == $0 || unit == $0 + "s" }
    }
}
