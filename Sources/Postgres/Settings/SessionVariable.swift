import PatinaPostgresTypes

/// The definition of a setting for SET and SHOW.
struct SessionVariable: Sendable {
    enum Kind: Sendable, Equatable {
        case bool, integer, milliseconds, text
        /// A list of identifiers, which SET quotes where needed.
        case names
        case choice([String])
    }

    enum Access: Character, Sendable {
        case free = "f"
        /// ParameterStatus reports changes.
        case reported = "r"
        /// It cannot be changed.
        case constant = "c"
        /// Only the default is supported, but clients set it.
        case defaultOnly = "d"
    }

    let name: String
    let defaultValue: String
    let kind: Kind
    let access: Access
    let isReported: Bool

    static let serverVersion = "14.13"

    static let all: [SessionVariable] = table.split(whereSeparator: { $0 == "\n" || $0 == ";" }).map(parse)
    private static let byName = Dictionary(all.map { ($0.name.lowercased(), $0) }) { first, _ in first }

    /// - Parameter key: a name in lower case.
    static func named(_ key: String) -> SessionVariable? { byName[key] }

    /// Checks a value and returns it as SHOW prints it.
    func canonical(_ text: String) throws -> String {
        guard access != .constant else { throw PostgresError("55P02", "parameter \"\(name)\" cannot be changed") }
        let lowered = text.lowercased()
        let value: String? =
            switch kind {
            case .bool: Self.boolean(lowered).map { $0 ? "on" : "off" }
            case .integer: Int32(lowered).map { String($0) }
            case .milliseconds: Self.milliseconds(lowered).map(Self.text(ofMilliseconds:))
            case .text, .names: text
            case .choice(let choices): choices.first { $0 == lowered }
            }
        guard let value else {
            if name == "IntervalStyle", ["sql_standard", "postgres_verbose"].contains(lowered) {
                throw PostgresError.unsupported("\(name) = \(lowered)")
            }
            var error = invalid(text)
            if case .choice(let choices) = kind { error.hint = "Available values: \(choices.joined(separator: ", "))." }
            throw error
        }
        guard access != .defaultOnly || value == defaultValue else { throw PostgresError.unsupported("\(name) = \(value)") }
        return value
    }

    func invalid(_ text: String) -> PostgresError { PostgresError("22023", "invalid value for parameter \"\(name)\": \"\(text)\"") }

    static func boolean(_ text: String) -> Bool? {
        if ["on", "true", "t", "yes", "y", "1"].contains(text) { return true }
        return ["off", "false", "f", "no", "n", "0"].contains(text) ? false : nil
    }

    private static let units: [(name: String, size: Int)] = [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000), ("ms", 1)]

    static func milliseconds(_ text: String) -> Int? {
        let text = text.filter { $0 != " " }
        let digits = text.prefix { !$0.isLetter }
        let unit = text.dropFirst(digits.count)
        guard let number = Double(digits), let size = unit.isEmpty ? 1 : units.first(where: { $0.name == unit })?.size else { return nil }
        return number < 0 ? nil : Int32(exactly: (number * Double(size)).rounded()).map { Int($0) }
    }

    private static func text(ofMilliseconds time: Int) -> String {
        guard time > 0, let unit = units.first(where: { time % $0.size == 0 }) else { return "0" }
        return "\(time / unit.size)\(unit.name)"
    }

    private static func parse(_ entry: Substring) -> SessionVariable {
        let fields = entry.split(separator: "|", omittingEmptySubsequences: false).map(String.init)
        let kinds: [String: Kind] = ["bool": .bool, "int": .integer, "ms": .milliseconds, "text": .text, "names": .names]
        let isolation = "serializable,repeatable read,read committed,read uncommitted"
        let choices = (fields[2] == "isolation" ? isolation : fields[2]).split(separator: ",").map(String.init)
        return SessionVariable(
            name: fields[0], defaultValue: fields[1], kind: kinds[fields[2]] ?? .choice(choices),
            access: fields[3].first.flatMap(Access.init) ?? .free, isReported: fields[3].contains("r"))
    }

    /// Name, default, kind and access. Settings that tune PostgreSQL's planner or storage are accepted and have no effect.
    private static let table = """
        application_name||text|r;array_nulls|on|bool|d;backslash_quote|safe_encoding|safe_encoding,on,off|f;block_size|8192|int|c
        bytea_output|hex|escape,hex|f;check_function_bodies|on|bool|f;client_encoding|UTF8|text|r
        client_min_messages|notice|debug5,debug4,debug3,debug2,debug1,debug,log,info,notice,warning,error|f
        cursor_tuple_fraction|0.1|text|f;data_checksums|off|bool|c;DateStyle|ISO, MDY|text|r;deadlock_timeout|1s|ms|f
        default_statistics_target|100|int|f;default_table_access_method|heap|text|d;default_tablespace||text|d
        default_text_search_config|pg_catalog.english|text|f;default_transaction_deferrable|off|bool|f
        default_transaction_isolation|read committed|isolation|f;default_transaction_read_only|off|bool|r;default_with_oids|off|bool|d
        effective_cache_size|4GB|text|f;enable_bitmapscan|on|bool|f;enable_hashagg|on|bool|f;enable_hashjoin|on|bool|f
        enable_indexonlyscan|on|bool|f;enable_indexscan|on|bool|f;enable_mergejoin|on|bool|f;enable_nestloop|on|bool|f
        enable_seqscan|on|bool|f;enable_sort|on|bool|f;escape_string_warning|on|bool|f;extra_float_digits|1|int|f
        from_collapse_limit|8|int|f;geqo|on|bool|f;idle_in_transaction_session_timeout|0|ms|f;idle_session_timeout|0|ms|f
        in_hot_standby|off|bool|cr;integer_datetimes|on|bool|cr;IntervalStyle|postgres|postgres,iso_8601|r;is_superuser|off|bool|cr
        jit|off|bool|f;join_collapse_limit|8|int|f;lc_collate|C.UTF-8|text|c;lc_ctype|C.UTF-8|text|c
        lc_messages|C|text|f;lc_monetary|C|text|d
        lc_numeric|C|text|d;lc_time|C|text|d;lock_timeout|0|ms|f;log_min_duration_statement|-1|text|f;log_statement|none|text|f
        maintenance_work_mem|64MB|text|f;max_connections|100|int|c;max_function_args|100|int|c;max_identifier_length|63|int|c
        max_index_keys|32|int|c;max_parallel_workers_per_gather|0|int|f;max_prepared_transactions|0|int|c
        password_encryption|scram-sha-256|text|f;patina.dialect|postgres|postgres,sqlite|f;patina.migration|off|off,on,force|f
        plan_cache_mode|auto|text|f;port|5432|int|c
        quote_all_identifiers|off|bool|d;random_page_cost|4|text|f;role|none|text|f;row_security|on|bool|f
        search_path|"$user", public|names|f;server_encoding|UTF8|text|cr;server_version|\(serverVersion)|text|cr
        server_version_num|140013|int|c;session_authorization||text|r;session_replication_role|origin|origin,replica,local|d
        ssl|off|bool|c;standard_conforming_strings|on|bool|dr;statement_timeout|0|ms|f;synchronize_seqscans|on|bool|f
        synchronous_commit|on|local,remote_write,remote_apply,on,off|f;tcp_keepalives_count|0|int|f;tcp_keepalives_idle|0|text|f
        tcp_keepalives_interval|0|text|f;temp_buffers|8MB|text|f;TimeZone|UTC|text|r;transaction_deferrable|off|bool|f
        transaction_isolation|read committed|isolation|f;transaction_read_only|off|bool|f;transform_null_equals|off|bool|d
        timezone_abbreviations|Default|text|d;wal_level|minimal|text|c;work_mem|4MB|text|f
        xmlbinary|base64|base64,hex|f;xmloption|content|content,document|f
        """
}
