import PatinaCore
import PatinaPostgresTypes
import PatinaStore

/// The settings of one session. It is a value, so that a rollback restores it by assignment.
struct SessionVariables {
    /// What statements need of the settings, parsed once.
    struct Effective {
        var formats = SessionSettings()
        var isLatin1 = false
        var dialect = SQLDialect.postgres
        var searchPath = ["$user", "public"]
        var statementTimeout: Duration?
        var lockTimeout: Duration?
        var idleTimeout: Duration?
        var idleInTransactionTimeout: Duration?
        var isolation = "read committed"
        var isReadOnly = false
        var migration = MigrationTerms.none
        var sendsNotices = true
        var sendsWarnings = true
        /// The values of all settings on which a translation depends.
        var translationKey = ""
    }

    /// By name in lower case: the values that RESET restores, those of SET, and those of SET LOCAL.
    private var initial: [Bytewise<String>: String]
    private var session: [Bytewise<String>: String] = [:]
    private var local: [Bytewise<String>: String] = [:]
    private(set) var effective = Effective()

    /// - Parameters:
    ///   - facts: values that the server determines. They are not checked.
    ///   - requested: the settings of the startup packet.
    init(facts: [String: String], requested: [(name: String, value: String)]) throws {
        initial = Dictionary(uniqueKeysWithValues: facts.map { (Bytewise($0), $1) })
        for (name, value) in requested { try assign(name, value, isLocal: false) }
        initial.merge(session) { $1 }
        session = [:]
        try update()
    }

    /// - Parameter key: a name in lower case.
    subscript(key: String) -> String? { local[key] ?? session[key] ?? initial[key] ?? SessionVariable.named(key)?.defaultValue }

    /// Whether the client has set it.
    func isSet(_ key: String) -> Bool { local[key] != nil || session[key] != nil }

    var hasLocalValues: Bool { !local.isEmpty }

    static func unknown(_ name: String) -> PostgresError {
        if SessionVariable.absent.contains(name.lowercased()[...]) { return .unsupported("the setting \(name)") }
        return PostgresError("42704", "unrecognized configuration parameter \"\(name)\"")
    }

    /// - Parameter value: nil for the value that the session started with.
    mutating func set(_ name: String, to value: String?, isLocal: Bool) throws {
        try assign(name, value, isLocal: isLocal)
        try update()
    }

    mutating func resetAll() throws {
        (session, local) = (
            session.filter { SessionVariable.named($0.key.wrappedValue) == nil && initial[$0.key] == nil }.mapValues { _ in "" }, [:]
        )
        try update()
    }

    mutating func dropLocalValues() throws {
        local = [:]
        try update()
    }

    private mutating func assign(_ name: String, _ text: String?, isLocal: Bool) throws {
        let key = folded(name)
        guard key.utf8.count + (text?.utf8.count ?? 0) <= PostgresLimits.settingBytes else {
            throw PostgresError("54000", "a setting may have at most \(PostgresLimits.settingBytes) bytes")
        }
        let value: String
        if let variable = SessionVariable.named(key) {
            value = try checked(try variable.canonical(text ?? initial[key] ?? variable.defaultValue), of: variable)
        } else {
            guard key.contains("."), !key.hasPrefix("patina.") else { throw Self.unknown(name) }
            let custom = Set([initial, session, local].flatMap(\.keys).filter { $0.wrappedValue.contains(".") })
            guard custom.contains(Bytewise(key)) || custom.count <= PostgresLimits.customSettings else {
                throw PostgresError("54000", "a session may define at most \(PostgresLimits.customSettings) settings")
            }
            value = text ?? initial[key] ?? ""
        }
        if isLocal { local[key] = value } else { (session[key], local[key]) = (value, nil) }
    }

    /// The checks that a setting's kind does not cover.
    private func checked(_ value: String, of variable: SessionVariable) throws -> String {
        switch variable.name {
        case "client_encoding":
            let name = value.uppercased().filter { $0.isLetter || $0.isNumber }
            // SQL_ASCII asks for no conversion. libpq chooses it in the C locale.
            if name == "SQLASCII" { return "SQL_ASCII" }
            if name == "LATIN1" || name == "ISO88591" { return "LATIN1" }
            guard name == "UTF8" || name == "UNICODE" else { throw PostgresError.unsupported("the encoding \(value)", hint: "Use UTF8.") }
            return "UTF8"
        case "DateStyle": return try dateStyle(value, of: variable)
        case "TimeZone": return try PostgresTimeZone.named(value).name
        case "extra_float_digits": if !(-15...3).contains(Int(value) ?? 0) { throw variable.invalid(value) }
        case "application_name": return String(decoding: value.utf8.prefix(63).map { (32...126).contains($0) ? $0 : 63 }, as: UTF8.self)
        case "role", "session_authorization":
            guard value === initial["session_authorization"] || value == "none" && variable.name == "role" else {
                throw PostgresError("42501", "permission denied to set role \"\(value)\"", hint: "Connect with that token instead.")
            }
        default: break
        }
        return value
    }

    private func dateStyle(_ value: String, of variable: SessionVariable) throws -> String {
        var order = self["datestyle"]?.suffix(3) ?? "MDY"
        for word in value.uppercased().split(whereSeparator: { $0 == "," || $0 == " " }) {
            switch word {
            case "ISO": break
            case "MDY", "US", "NONEURO", "NONEUROPEAN", "DEFAULT": order = "MDY"
            case "DMY", "EURO", "EUROPEAN": order = "DMY"
            case "SQL", "POSTGRES", "GERMAN", "YMD": throw PostgresError.unsupported("the date style \(word)", hint: "Use ISO, MDY or DMY.")
            default: throw variable.invalid(value)
            }
        }
        return "ISO, \(order)"
    }

    private mutating func update() throws {
        func text(_ key: String) -> String { self[key] ?? "" }
        func timeout(_ key: String) -> Duration? { SessionVariable.milliseconds(text(key)).flatMap { $0 > 0 ? .milliseconds($0) : nil } }
        var new = effective
        if new.formats.timeZone.name != text("timezone") { new.formats.timeZone = try .named(text("timezone")) }
        new.formats.intervalStyle = .init(rawValue: text("intervalstyle")) ?? .postgres
        new.formats.isDayFirst = text("datestyle").hasSuffix("DMY")
        new.formats.extraFloatDigits = Int(text("extra_float_digits")) ?? 1
        new.formats.escapesBytea = text("bytea_output") == "escape"
        new.isLatin1 = text("client_encoding") == "LATIN1"
        new.dialect = SQLDialect(rawValue: text("patina.dialect")) ?? .postgres
        new.searchPath = Self.names(in: text("search_path"))
        (new.statementTimeout, new.lockTimeout) = (timeout("statement_timeout"), timeout("lock_timeout"))
        (new.idleTimeout, new.idleInTransactionTimeout) = (timeout("idle_session_timeout"), timeout("idle_in_transaction_session_timeout"))
        new.isolation = text("default_transaction_isolation")
        new.isReadOnly = text("default_transaction_read_only") == "on"
        new.migration = ["on": .declared, "force": .forced][text("patina.migration")] ?? .none
        new.sendsWarnings = text("client_min_messages") != "error"
        new.sendsNotices = new.sendsWarnings && text("client_min_messages") != "warning"
        let keys = ["timezone", "intervalstyle", "datestyle", "extra_float_digits", "bytea_output", "patina.dialect", "search_path"]
        new.translationKey = keys.map(text).joined(separator: "\n")
        effective = new
    }

    /// Splits a list of identifiers, which are folded to lower case unless they are quoted.
    private static func names(in list: String) -> [String] {
        var names = [""]
        var (isQuoted, previous) = (false, Character(" "))
        for character in list {
            if character == "\"" {
                if !isQuoted, previous == "\"" { names[names.count - 1].append(character) }
                isQuoted.toggle()
            } else if isQuoted {
                names[names.count - 1].append(character)
            } else if character == "," {
                names.append("")
            } else if !character.isWhitespace {
                names[names.count - 1] += character.lowercased()
            }
            previous = character
        }
        return names.filter { !$0.isEmpty }
    }
}
