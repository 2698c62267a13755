import PatinaPostgres
import PatinaProtocol

/// `[api.pg]`, which may also be an array of tables, one for each listener.
struct PostgresConfiguration: Hashable, Sendable {
    struct Listener: Hashable, Sendable {
        var address: Address
        var dialect: SQLDialect
        var isReadOnly = false
        var isAnonymous = false
        var databases: [String] = []
        var maximumConnections = PostgresEndpoint.defaultConnections
        var leaseTimeout: Duration?
        /// Nil to use the certificate of `[api.tls]`, if there is one.
        var tls: AgentConfiguration.TLS?
        var requiresTLS = false
    }

    var listeners: [Listener] = []
    /// Why a table was not used. Releases before 0.5 ignored the section, so a mistake in it must not stop an upgraded agent.
    var problems: [String] = []

    static let settings: [Setting] = [
        Setting(
            "api.pg.bind_addr", aliases: ["addr"], sampled: true, "\"127.0.0.1:5432\"", fallback: "none (disabled)",
            "the address of the [PostgreSQL port](../guides/postgres.md). Write `[[api.pg]]` for several listeners"),
        Setting("api.pg.readonly", "false", "if `true`, the listener refuses all writes"),
        Setting(
            "api.pg.dialect", ours: true, "\"postgres\"", fallback: "`\"postgres\"`; `\"sqlite\"` if the program is called as `corrosion`",
            "the SQL dialect in which sessions start: `\"postgres\"` or `\"sqlite\"`"),
        Setting(
            "api.pg.anonymous", ours: true, "false",
            "if `true`, clients need no password, even if the HTTP API requires a token. Without it, a listener that has no "
                + "authentication opens only on a loopback address"),
        Setting(
            "api.pg.databases", ours: true, "[\"shop\"]", fallback: "any name",
            "the database names that clients may connect to; others fail with 3D000. All names refer to the same data"),
        Setting("api.pg.max_connections", ours: true, "100", "the maximum number of sessions, 1 to 10000. Each uses a thread"),
        Setting(
            "api.pg.lease_timeout", ours: true, "\"5s\"",
            "how long other writes, including replication, wait in total for the idle client of an open transaction before that "
                + "transaction is rolled back"),
        Setting(
            "api.pg.require_tls", ours: true, "false", "if `true`, clients that do not use TLS are refused; `verify_client` implies it"),
        Setting(
            "api.pg.tls.cert_file", "\"/etc/patina/server_cert.pem\"", fallback: "the files of `[api.tls]`",
            "the server certificate (PEM)"),
        Setting("api.pg.tls.key_file", "\"/etc/patina/server_key.pem\"", fallback: "none", "its private key (PEM)"),
        Setting(
            "api.pg.tls.ca_file", "\"/etc/patina/ca_cert.pem\"", fallback: "none",
            "the CA that must have issued any client certificate that is presented"),
        Setting("api.pg.tls.verify_client", "false", "if `true`, clients must present a certificate (mTLS); requires `ca_file`"),
    ]

    init() {}

    init(_ reader: ConfigurationReader) {
        guard let section = reader.tree[["api", "pg"]] else { return }
        let tables: [ConfigurationValue] = if case .array(let tables) = section { tables } else { [section] }
        for table in tables {
            var tree = ConfigurationTable()
            _ = tree.set(table, at: ["api", "pg"])
            do throws(ConfigurationError) {
                let reader = ConfigurationReader(tree: tree, file: reader.file, dialect: reader.dialect)
                try Self.refuseUnknownGuards(in: table, at: ["api", "pg"], reader)
                listeners.append(try Self.listener(reader))
            } catch {
                problems.append("the PostgreSQL port is closed: \(error)")
            }
        }
    }

    private static func listener(_ reader: ConfigurationReader) throws(ConfigurationError) -> Listener {
        guard let address = try reader.address("api.pg.bind_addr") else {
            throw reader.missing("api.pg.bind_addr", example: "bind_addr = \"127.0.0.1:5432\"")
        }
        let dialect: SQLDialect? = try reader.choice("api.pg.dialect")
        var listener = Listener(address: address, dialect: dialect ?? (reader.dialect == .corrosion ? .sqlite : .postgres))
        listener.isReadOnly = try reader.boolean("api.pg.readonly") ?? false
        listener.isAnonymous = try reader.boolean("api.pg.anonymous") ?? false
        listener.databases = try reader.strings("api.pg.databases") ?? []
        if let count = try reader.integer("api.pg.max_connections", in: 1...10_000) { listener.maximumConnections = Int(count) }
        listener.leaseTimeout = try reader.duration("api.pg.lease_timeout", in: 1...DurationText.longestSeconds).map { .seconds($0) }
        listener.tls = try AgentConfiguration.tls(reader, section: "api.pg.tls")
        listener.requiresTLS = try reader.boolean("api.pg.require_tls") ?? false
        return listener
    }

    /// Ignoring a misspelled `readonly` or `verify_client` would open the port wider than intended.
    private static func refuseUnknownGuards(
        in value: ConfigurationValue, at parent: [String], _ reader: ConfigurationReader
    ) throws(ConfigurationError) {
        guard case .table(let table) = value else { return }
        for entry in table.entries {
            let path = parent + [entry.key]
            if KnownKeys.find(path) != nil {
                try refuseUnknownGuards(in: entry.value, at: path, reader)
            } else if let meant = KnownKeys.nearest(to: path).map({ "did you mean \($0)?" }) ?? SecurityKeys.meant(by: path, entry.value) {
                throw .unknownGuard(key: path.joined(separator: "."), meant: meant, origin: reader.file)
            }
        }
    }
}
