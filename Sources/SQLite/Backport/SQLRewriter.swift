import CSQLite
import PatinaCore

/// Rewrites the calls in SQL text that an older SQLite lacks and that a user-defined function cannot emulate.
///
/// - `if` and `iif` become CASE, which evaluates lazily, and `json_valid(x, flags)` in a schema becomes a helper. Both apply to every
///   version: other programs open the file with the system's SQLite, to which a wrong number of arguments makes the schema malformed.
///   Queries get the same CASE, so that they match an index.
/// - The arguments of `timediff` are wrapped in `julianday`, because only SQLite knows a statement's current time and where it may be read.
///   This is needed only before SQLite 3.43.
/// - The modifiers `'+0001-02-03'`, `'ceiling'` and `'floor'` become equivalents. This is needed only before SQLite 3.46.
/// - `json_each` and `json_tree` receive JSONB as text. This is needed only before SQLite 3.45.
package struct SQLRewriter {
    /// The text to compile.
    package private(set) var text: [UInt8] = []
    package private(set) var changes: [RewrittenCall] = []

    /// The deepest nesting of parentheses that is examined. The parser of an older SQLite accepts no more.
    private static let depthLimit = 100

    private struct Call {
        var function: String
        /// The offset of the name in the client's text and in the rewritten text.
        var (source, start): (Int, Int)
        /// Where the call's arguments begin in the new text.
        var arguments: [Int]
    }

    private let source: [UInt8]
    private let isSchema: Bool
    private let version: Int32

    /// Applies this rewriter and `DateRewriter`. Returns nil if the text needs no change, and throws if it cannot be emulated.
    ///
    /// - Parameter isSchema: true for CREATE TABLE and CREATE INDEX. Other programs read these, so they are changed as little as possible.
    package static func fit(_ sql: [UInt8], isSchema: Bool = false) throws(StoreError) -> (text: [UInt8], changes: [RewrittenCall])? {
        let newer = try SQLRewriter(sql, isSchema: isSchema)
        guard let dates = try DateRewriter(newer?.text ?? sql, isSchema: isSchema) else { return newer.map { ($0.text, $0.changes) } }
        return (dates.text, dates.changes + (newer?.changes ?? []))
    }

    /// Turns `10_000` into `10000`. With the former in its schema, SQLite before 3.46 could read no table of the file.
    package static func withoutDigitSeparators(_ sql: [UInt8]) -> [UInt8] {
        var (scanner, text, copied) = (SQLScanner(sql), [UInt8](), 0)
        while let token = scanner.next() {
            guard token.kind == .number else { continue }
            for place in token.range.dropFirst().dropLast() where sql[place].equals("_") {
                guard hexadecimalValue(sql[place - 1]) != nil, hexadecimalValue(sql[place + 1]) != nil else { continue }
                text += sql[copied..<place]
                copied = place + 1
            }
        }
        return text + sql[copied...]
    }

    /// Returns nil if the text needs no change.
    ///
    /// - Parameter version: SQLite's version number.
    package init?(_ sql: [UInt8], isSchema: Bool = false, version: Int32 = sqlite3_libversion_number()) throws(StoreError) {
        guard sql.withUnsafeBytes({ DateRewriter.mayCall($0) }) else { return nil }
        (source, self.isSchema, self.version) = (sql, isSchema, version)
        guard try change(), !changes.isEmpty else { return nil }
    }

    /// False when the parentheses are too deep.
    private mutating func change() throws(StoreError) -> Bool {
        var scanner = SQLScanner(source)
        // Nil for a parenthesis that is not a call of a rewritable function.
        var open: [Call?] = []
        var (copied, calls, isChanged) = (0, 0, false)
        var before: SQLScanner.Token?
        var last: SQLScanner.Token?
        while let token = scanner.next() {
            defer { (before, last) = (last, token) }
            guard case .symbol(let symbol) = token.kind else { continue }
            if symbol.equals("(") {
                guard open.count < Self.depthLimit else { return false }
                guard let last, let function = function(named: last, behind: before, scanner) else {
                    open.append(nil)
                    continue
                }
                let start = text.count + last.range.lowerBound - copied
                copy(upTo: token.range.upperBound, &copied)
                open.append(Call(function: function, source: last.range.lowerBound, start: start, arguments: [text.count]))
                calls += 1
            } else if symbol.equals(","), (open.last ?? nil) != nil {
                copy(upTo: token.range.upperBound, &copied)
                open[open.count - 1]?.arguments.append(text.count)
            } else if symbol.equals(")"), let call = open.popLast() ?? nil {
                copy(upTo: token.range.upperBound, &copied)
                calls -= 1
                let ends = call.arguments.dropFirst() + [text.count]
                if !DateRewriter.isList(behind: scanner), let new = try rewritten(call, zip(call.arguments, ends).map { text[$0..<$1 - 1] })
                {
                    text.replaceSubrange(call.start..., with: new)
                    isChanged = true
                }
                guard calls == 0, isChanged else { continue }
                note(call, end: token.range.upperBound)
                isChanged = false
            }
        }
        if !changes.isEmpty { text += source[copied...] }
        return true
    }

    private mutating func copy(upTo end: Int, _ copied: inout Int) {
        text += source[copied..<end]
        copied = end
    }

    private static let functions = DateRewriter.functions.union(["if", "iif", "timediff", "json_each", "json_tree", "json_valid"])

    private func function(named name: SQLScanner.Token, behind before: SQLScanner.Token?, _ scanner: SQLScanner) -> String? {
        guard name.kind == .word || name.kind == .quotedName, case let function = folded(scanner.name(of: name)),
            Self.functions.contains(function)
        else { return nil }
        guard let word = before.map({ scanner.text(of: $0) }) else { return function }
        return DateRewriter.namesTable(word, isSchema: isSchema) && !(word == "." && function.hasPrefix("json_")) ? nil : function
    }

    /// Records an outermost call that was rewritten.
    private mutating func note(_ call: Call, end: Int) {
        let old = String(decoding: source[call.source..<end], as: UTF8.self)
        // A multi-row INSERT repeats the same call in each row.
        let isKnown = changes.last?.old === old
        // A marker comment distinguishes the rewrite from an identical call that the client wrote.
        if !isSchema { text.insert(contentsOf: Array("/*n\(changes.count - (isKnown ? 1 : 0))*/".utf8), at: text.count - 1) }
        if !isKnown { changes.append(RewrittenCall(new: String(decoding: text[call.start...], as: UTF8.self), old: old)) }
    }

    // MARK: Calls

    /// The replacement for a call; nil if it needs none. Arguments keep their order, because unnumbered parameters depend on it.
    private func rewritten(_ call: Call, _ given: [ArraySlice<UInt8>]) throws(StoreError) -> [UInt8]? {
        var arguments = given.map { String(decoding: $0, as: UTF8.self) }
        var function = call.function
        switch function {
        case "if", "iif":
            guard arguments.count >= 2, arguments.count != 3 || function == "if" else { return nil }
            let branches = stride(from: 1, to: arguments.count, by: 2).map { "WHEN (\(arguments[$0 - 1])) THEN (\(arguments[$0])) " }
            let otherwise = arguments.count % 2 == 1 ? "ELSE (\(arguments[arguments.count - 1])) " : ""
            return Array("(CASE \(branches.joined())\(otherwise)END)".utf8)
        case "timediff":
            guard version < 3_043_000, arguments.count == 2 else { return nil }
            let asksClock = arguments.contains { text in
                SQLScanner.words(of: Array(text.utf8)).contains { ["'now'", "'subsec'", "'subsecond'"].contains(folded($0)) }
            }
            if isSchema, !asksClock { return nil }
            arguments = arguments.map { "julianday(\($0))" }
        case "json_valid":
            guard isSchema, arguments.count == 2 else { return nil }
            function = BackportedFunctions.validFunction
        case "json_each", "json_tree":
            guard version < 3_045_000, Self.literal(arguments[0]) == nil else { return nil }
            arguments[0] = "\(BackportedFunctions.textFunction)(\(arguments[0]))"
        default:
            let format = function == "strftime" ? 1 : 0
            guard version < 3_046_000, arguments.count > format + 1, let fitted = try fit(time: Array(arguments[format...])) else {
                return nil
            }
            arguments.replaceSubrange(format..., with: fitted)
        }
        return Array("\(function)(\(arguments.joined(separator: ",")))".utf8)
    }

    /// The content of an argument that is a single string literal.
    private static func literal(_ argument: String) -> String? {
        var scanner = SQLScanner(Array(argument.utf8))
        guard let token = scanner.next(), token.kind == .string, scanner.next() == nil else { return nil }
        return scanner.name(of: token)
    }

    // MARK: Modifiers

    /// Rewrites a time value and its modifiers. Returns nil if there is nothing to translate.
    private func fit(time arguments: [String]) throws(StoreError) -> [String]? {
        let modifiers = arguments.dropFirst().map { Self.literal($0).map(folded) }
        var result = [arguments[0]]
        var (isChanged, floors) = (false, 0)
        for (place, modifier) in modifiers.enumerated() {
            guard let modifier else {
                let parts = try parts(ofDifference: arguments[place + 1])
                result += parts ?? [arguments[place + 1]]
                isChanged = isChanged || parts != nil
                continue
            }
            let shift = CalendarShift(modifier)
            if modifier == "floor" {
                // `floor` can be emulated only directly after the time value or after a known shift.
                if place == 0 {
                    result = try floored(result, months: 0, &floors)
                } else if modifiers[place - 1].map(CalendarShift.settlesDay) != true {
                    throw refuse("the date modifier 'floor' after this modifier")
                }
            } else if modifier == "ceiling" {
                // `ceiling` is SQLite's default behaviour.
                result.append("'+0 days'")
            } else if let shift, modifiers.dropFirst(place + 1).first == "floor" {
                result = try floored(result, months: shift.months, &floors) + shift.rest.map(quotedText)
            } else if let shift, !shift.rest.isEmpty, version < 3_043_000 {
                result += (["\(shift.months) months"] + shift.rest).map(quotedText)
            } else {
                result.append(arguments[place + 1])
                continue
            }
            isChanged = true
        }
        return isChanged ? result : nil
    }

    /// The maximum length of a `timediff` call used as a modifier, which is repeated three times.
    private static let longestDifference = 2_000

    /// The three modifiers that replace a `timediff` call; nil for other arguments, or if SQLite supports it.
    private func parts(ofDifference argument: String) throws(StoreError) -> [String]? {
        var scanner = SQLScanner(Array(argument.utf8))
        guard version < 3_043_000, let name = scanner.next(), folded(scanner.name(of: name)) == "timediff",
            scanner.next()?.kind == .symbol(UInt8(ascii: "("))
        else { return nil }
        guard argument.utf8.count <= Self.longestDifference else { throw refuse("such a long timediff() call as a date modifier") }
        while let token = scanner.next() {
            guard token.kind == .parameter, token.range.count == 1 else { continue }
            throw refuse("timediff() of an unnumbered parameter as a date modifier", advice: "number the parameters, ?1 and ?2")
        }
        return (0..<3).map { "\(CalendarFunctions.partFunction)(\(argument), \($0))" }
    }

    private func floored(_ arguments: [String], months: Int, _ floors: inout Int) throws(StoreError) -> [String] {
        floors += 1
        guard floors <= 8 else { throw refuse("the date modifier 'floor' more than 8 times in a call") }
        // `subsec` has to apply to the outer call. A literal time may be an invalid calendar date, and is left unchanged.
        let showsFractions = arguments.contains { Self.literal($0).map(DateModifiers.isFraction) == true }
        let time = "strftime('%Y-%m-%d %H:%M:%f',\(arguments.joined(separator: ",")))"
        return ["\(CalendarFunctions.floorFunction)(\(time), \(months))", "'+0 days'"] + (showsFractions ? ["'subsec'"] : [])
    }

    private func refuse(_ what: String, advice: String = "use literal modifiers, as in date(day, '+1 month', 'floor')") -> StoreError {
        .statementRefused(
            message: "SQLite \(DateModifiers(version: version).versionText) does not support \(what): \(advice)",
            sql: String(decoding: source, as: UTF8.self))
    }
}
