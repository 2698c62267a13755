import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaPostgresWire

/// Reads the options of a COPY statement.
enum CopyOptions {
    /// The argument of an option as text; nil if it has none.
    static func text(of option: ParseNode) throws -> String? {
        guard let argument = option.node("arg") else { return nil }
        return argument.stringValue ?? argument.booleanValue.map { String($0) } ?? argument.integerValue.map { String($0) }
    }

    static func format(_ options: [ParseNode], columns: [String], isInput: Bool) throws -> CopyFormat {
        let name = try options.first { $0.string("defname") == "format" }.flatMap(text) ?? "text"
        guard let kind = CopyFormat.Kind(rawValue: name) else { throw PostgresError("22023", "COPY format \"\(name)\" not recognized") }
        var format = CopyFormat(kind)
        var seen: Set<String> = []
        for option in options {
            let (name, value) = (option.string("defname") ?? "", try text(of: option))
            guard seen.insert(name).inserted else {
                throw PostgresError("42601", "conflicting or redundant options", position: option.position)
            }
            func require(_ condition: Bool, _ rule: String) throws {
                guard condition else { throw PostgresError("0A000", "COPY \(name) \(rule)", position: option.position) }
            }
            func byte() throws -> UInt8 {
                try require(value?.utf8.count == 1, "must be a single one-byte character")
                return value?.utf8.first ?? 0
            }
            if ["delimiter", "null", "header"].contains(name) { try require(kind != .binary, "is not available in BINARY mode") }
            if ["quote", "escape"].contains(name) || name.hasPrefix("force_") {
                try require(kind == .csv, "is available only in CSV mode")
            }
            if name.hasPrefix("force_") { try require(isInput != (name == "force_quote"), "is not available in this direction") }
            switch name {
            case "format", "freeze": break
            case "delimiter": format.delimiter = try byte()
            case "null": format.null = Array((value ?? "").utf8)
            case "header":
                let flag = SessionVariable.boolean(value?.lowercased() ?? "true")
                try require(flag != nil, "requires a Boolean value")
                format.hasHeader = flag == true
            case "quote": format.quote = try byte()
            case "escape": format.escape = try byte()
            case "force_quote": format.forcedQuote = try positions(option, in: columns)
            case "force_not_null": format.forcedNotNull = try positions(option, in: columns)
            case "force_null": format.forcedNull = try positions(option, in: columns)
            case "encoding": try require(["utf8", "utf-8", "unicode"].contains(value?.lowercased()), "must be UTF8")
            default: throw PostgresError("42601", "option \"\(name)\" not recognized", position: option.position)
            }
        }
        if !seen.contains("escape") { format.escape = format.quote }
        try format.validate()
        return format
    }

    private static func positions(_ option: ParseNode, in columns: [String]) throws -> Set<Int> {
        if option.node("arg")?.kind == "A_Star" { return Set(columns.indices) }
        let positions = try option.strings("arg").map { name in
            guard let index = columns.bytewiseIndex(of: name) else {
                throw PostgresError("42P10", "column \"\(name)\" is not referenced by COPY")
            }
            return index
        }
        return Set(positions)
    }
}
