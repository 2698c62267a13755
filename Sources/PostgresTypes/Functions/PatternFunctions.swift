import PatinaCore

/// LIKE, SIMILAR TO and the regular expression functions.
enum PatternFunctions {
    private typealias Match = [Range<Int>?]

    static func add(to library: inout FunctionLibrary) {
        for (suffix, ignoresCase) in [("", false), ("*", true)] {
            for (prefix, expected) in [("", true), ("!", false)] {
                func signatures(_ name: String) -> String {
                    ["text", "bpchar", "name"].map { "\(prefix)\(name)\(suffix)(\($0), text) bool" }.joined(separator: ";")
                }
                library.add(signatures("~~") + (ignoresCase ? "" : ";\(prefix)~~(bytea, bytea) bool")) { call in
                    func folded(_ index: Int) throws -> [UInt8] {
                        ignoresCase ? [UInt8](scalars: try call.bytes(index).scalars.lazy.map(\.lowercase)) : try call.bytes(index)
                    }
                    return .boolean(try like(folded(0), folded(1), isBinary: call.types[0] == .bytea) == expected)
                }
                library.add(signatures("~")) { .boolean(try matches($0, flags: ignoresCase ? "i" : "").found.isEmpty != expected) }
            }
        }
        library.add("like_escape(text, text) text") { call in
            let escape = try escapeCharacter(call, 1)
            try FunctionMeter.charge(8 * call.bytes(0).count)
            var (text, isEscaped): ([Unicode.Scalar], Bool) = ([], false)
            for scalar in try call.bytes(0).scalars {
                let escapes = !isEscaped && scalar == escape
                text += escapes ? ["\\"] : !isEscaped && scalar == "\\" ? ["\\", "\\"] : [scalar]
                isEscaped = escapes
            }
            return .text([UInt8](scalars: text))
        }
        library.add("similar_to_escape(text, text?) text") { try similar($0) }
        addRegularExpressions(to: &library)
    }

    private static func escapeCharacter(_ call: FunctionArguments, _ index: Int) throws -> Unicode.Scalar? {
        let escape = call.count > index ? try call.bytes(index).scalarArray() : ["\\"]
        guard escape.count <= 1 else {
            throw PostgresError("22025", "invalid escape string", hint: "Escape string must be empty or one character.")
        }
        return escape.first
    }

    /// Only the last `%` is ever retried, so the work is at most the length of the text times that of the pattern.
    private static func like(_ text: [UInt8], _ pattern: [UInt8], isBinary: Bool) throws -> Bool {
        func next(_ offset: Int) -> Int { isBinary ? offset + 1 : text.offset(after: 1, from: offset) }
        var (budget, offset, index) = (WorkBudget(), 0, 0)
        var retry: (offset: Int, index: Int)?
        while offset < text.count {
            try budget.spend()
            let symbol = index < pattern.count ? pattern[index] : nil
            let width = symbol == 92 ? 2 : 1
            if symbol == 92, index + 1 == pattern.count { throw PostgresError("22025", "LIKE pattern must not end with escape character") }
            if symbol == ascii("%") {
                index += 1
                retry = (offset, index)
            } else if symbol == ascii("_") {
                (offset, index) = (next(offset), index + 1)
            } else if symbol != nil, pattern[index + width - 1] == text[offset] {
                (offset, index) = (offset + 1, index + width)
            } else if let last = retry {
                (offset, index) = (next(last.offset), last.index)
                retry = (offset, index)
            } else {
                return false
            }
        }
        return pattern[index...].allSatisfy { $0 == ascii("%") }
    }

    private static func similar(_ call: FunctionArguments) throws -> Value {
        let escape = try escapeCharacter(call, 1)
        try FunctionMeter.reserve(6 * call.bytes(0).count)
        var (text, isEscaped, isInBrackets) = ("^(?:", false, false)
        for scalar in try call.bytes(0).scalars {
            if isEscaped {
                if scalar == "\"" { throw PostgresError.unsupported("a capture in SIMILAR TO") }
                text += "\\\(scalar)"
            } else if scalar == escape {
                isEscaped = true
                continue
            } else if isInBrackets || scalar == "[" {
                text += scalar == "\\" ? "\\\\" : String(scalar)
                isInBrackets = scalar != "]"
            } else {
                text +=
                    scalar == "%"
                    ? ".*"
                    : scalar == "_" ? "." : scalar == "(" ? "(?:" : "\\.^$".unicodeScalars.contains(scalar) ? "\\\(scalar)" : "\(scalar)"
            }
            isEscaped = false
        }
        return .text(text + ")$")
    }

    /// Matches argument 1 against argument 0, once or, with the flag `g`, repeatedly.
    private static func matches(_ call: FunctionArguments, flags: String, usesGroups: Bool = false) throws -> (
        text: [Unicode.Scalar], found: [Match]
    ) {
        let (text, source) = (try call.bytes(0).scalarArray(), try call.bytes(1))
        let cached = (call.context.lastPattern as? PostgresPattern).flatMap { $0.source == source && $0.flags == flags ? $0 : nil }
        let pattern = try cached ?? PostgresPattern(source, flags: flags)
        call.context.lastPattern = pattern
        var (budget, start, found): (WorkBudget, Int, [Match]) = (WorkBudget(), 0, [])
        while start <= text.count, let match = try pattern.match(text, from: start, &budget), let whole = match[0] {
            // PostgreSQL divides a match among groups by other rules, which agree with these unless the division is ambiguous.
            if usesGroups, pattern.groupCount > 0,
                try pattern.repeatsInnerGroup
                    || pattern.hasAlternatives
                        && pattern.match(text, from: whole.lowerBound, prefersLastAlternative: true, &budget) != match
            {
                throw PostgresError.unsupported("a regular expression whose groups can divide the match in several ways")
            }
            try FunctionMeter.charge(48 + 24 * match.count)
            found.append(match)
            try PostgresValueLimits.check(elements: found.count * match.count)
            guard flags.contains("g") else { break }
            start = whole.upperBound + (whole.isEmpty ? 1 : 0)
        }
        return (text, found)
    }

    private static func flags(_ call: FunctionArguments, _ index: Int, allowsGlobal: Bool = false) throws -> String {
        let flags = call.count > index ? try call.string(index) : ""
        guard allowsGlobal || !flags.contains("g") else {
            throw PostgresError.invalidArgument("this function does not support the \"global\" option")
        }
        return flags
    }

    /// The groups of each match, or the whole match if the pattern has no groups.
    private static func groups(_ call: FunctionArguments, flags: String) throws -> [[Value]] {
        let (text, found) = try matches(call, flags: flags, usesGroups: true)
        try PostgresValueLimits.check(bytes: found.joined().reduce(0) { $0 + ($1?.count ?? 0) } / 2)
        try FunctionMeter.charge(found.reduce(0) { $0 + 48 + 56 * $1.count })
        return found.map { match in match.dropFirst(match.count > 1 ? 1 : 0).map { $0.map { .text([UInt8](scalars: text[$0])) } ?? .null } }
    }

    private static func pieces(_ call: FunctionArguments) throws -> [Value] {
        let (text, found) = try matches(call, flags: flags(call, 2) + "g")
        try FunctionMeter.charge(56 * found.count)
        var (pieces, start): ([Value], Int) = ([], 0)
        for case let whole? in found.map({ $0[0] }) where whole.lowerBound < text.count && whole.upperBound > start {
            pieces.append(.text([UInt8](scalars: text[start..<whole.lowerBound])))
            start = whole.upperBound
        }
        return pieces + [.text([UInt8](scalars: text[start...]))]
    }

    private static func addRegularExpressions(to library: inout FunctionLibrary) {
        library.add("substring(text, text, text) text") { _ in throw PostgresError.unsupported("SUBSTRING with SIMILAR") }
        library.add("substring(text, text) text") { try groups($0, flags: "").first?.first ?? .null }
        library.add("regexp_match(text, text, text?) _text") {
            try groups($0, flags: flags($0, 2)).first.map { PostgresArray($0).value } ?? .null
        }
        library.addColumn("regexp_matches(text, text, text?) _text") {
            try groups($0, flags: flags($0, 2, allowsGlobal: true)).map { PostgresArray($0).value }
        }
        library.add("regexp_split_to_array(text, text, text?) _text") { try PostgresArray(pieces($0)).checkedValue }
        library.addColumn("regexp_split_to_table(text, text, text?) text") { try pieces($0) }
        library.add("regexp_replace(text, text, text, text?) text") { call in
            let replacement = try call.bytes(2)
            let usesGroups = zip(replacement, replacement.dropFirst()).contains { $0 == 92 && $1.isDigit }
            let (text, found) = try matches(call, flags: flags(call, 3, allowsGlobal: true), usesGroups: usesGroups)
            var (result, start, budget): ([UInt8], Int, WorkBudget) = ([], 0, WorkBudget())
            for match in found {
                guard let whole = match[0] else { continue }
                try budget.spend(replacement.count)
                result += [UInt8](scalars: text[start..<whole.lowerBound])
                var template = TextCursor(replacement)
                while !template.isAtEnd {
                    result += template.take { $0 != 92 }
                    try PostgresValueLimits.check(bytes: result.count)
                    guard template.skip("\\") else { break }
                    if let group = template.skip("&") ? 0 : template.next == 48 ? nil : template.number(digits: 1) {
                        if group < match.count, let range = match[Int(group)] { result += [UInt8](scalars: text[range]) }
                    } else {
                        _ = template.skip("\\")
                        result.append(92)
                    }
                }
                start = whole.upperBound
            }
            return try StringFunctions.result(result + [UInt8](scalars: text[start...]), call)
        }
    }
}
