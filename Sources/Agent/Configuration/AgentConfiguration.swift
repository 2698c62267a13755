import PatinaClient
import PatinaDNS
import PatinaHost
import PatinaIO
import PatinaLogging
import PatinaOTLP
import PatinaProtocol
import PatinaRuntime
import PatinaServices
import PatinaStore
import PatinaTemplates
import PatinaWeb

/// An agent's validated settings, from its file, environment overrides and defaults. They are read once, at startup.
public struct AgentConfiguration: Sendable {
    public var database: Database
    public var api: API
    public var gossip: Gossip
    public var admin = Admin()
    public var log = Log()
    /// `[[template]]`: files that the agent renders from its data.
    public var templates: [TemplateRule] = []
    public var consul = Consul()
    public var services = Services()
    /// Set only from the command line. Recordings contain user data, so a forgotten key in a file must not enable them.
    public var recording: Recording?
    /// The program's version, which is reported to other members. It is not a configuration key.
    package var build = ""
    /// For experiments; not a configuration key. The file holds the wall clock's offset in nanoseconds as eight little-endian bytes, and is
    /// read on every clock access.
    public var clockOffsetFile: String?
    /// For experiments; not a configuration key. The file holds protocol settings as `ProtocolSettings.bytes`.
    public var protocolSettingsFile: String?
    /// `perf.available_mb` in bytes: the agent's memory limit; nil for the system's limit.
    public var availableBytes: Int?
    /// `perf.memory_mb` in bytes: the memory for all requests together; if nil, see `MemoryBudget`.
    public var requestBytes: Int?
    /// `perf.temporary_mb` in bytes: the limit for the temporary files of all statements.
    public var temporaryBytes = 4 << 30
    /// `perf.shutdown_timeout`: the time limit for a graceful stop.
    public var shutdownTimeout = Duration.seconds(5)
    /// Warnings, one sentence each: misspelled keys, Corrosion keys without effect, and listeners that require no token.
    public var warnings: [String] = []
    var metrics = MetricsConfiguration()
    /// Nil if tracing is off.
    var tracing: ExportSettings?
    var postgres = PostgresConfiguration()
    /// `[troubles]`
    var healthSettings = HealthSettings()
    var availability = AvailabilitySettings()
    /// `gossip.ephemeral`
    var isEphemeral = false
    /// `gossip.forget_after_secs`
    var forgetAfter = MembershipConfiguration().forgetDownAfter
    var certificateDays = defaultCertificateDays
    static let defaultCertificateDays = 14
    /// The file itself contains a token. Tokens from the environment do not count.
    var hasSecretsInFile = false
    /// The values from the file and the environment, under their canonical key names.
    var given = ConfigurationTable()

    public init(database: Database, api: API, gossip: Gossip) {
        self.database = database
        self.api = api
        self.gossip = gossip
    }

    /// `[db]`
    public struct Database: Sendable {
        public var path: String
        /// Schema files, or directories whose `.sql` files are read.
        public var schemaPaths: [String] = []
        /// Whether schema files may drop tables and drop or change columns, at startup and on every reload.
        public var allowDestructiveSchema = false
        /// `db.schema` is `"shared"`.
        package var isSchemaShared = false
        /// `db.constraints` is `"local"`.
        package var allowsLocalConstraints = false
        /// `db.drop_retention`
        package var dropRetention = Duration.seconds(7 * 86_400)
        /// `db.migrations` is `"all-hosts"`; nil if it is not set.
        package var migrationsRequireAllHosts: Bool?
        /// `db.version_tables`; nil for the default.
        package var versionTables: [String]?
        /// The page cache of the write connection; if nil, see `MemoryBudget`.
        public var cacheKiB: Int?
        /// The store's options, from `[db]` and `[perf]`. `MemoryBudget` adds its limits at startup.
        public var store = StoreOptions()
        /// The directory of the subscription log; if nil, the log is next to the database.
        public var subscriptionsPath: String?
        /// Includes `perf.sql_tx_timeout`.
        public var writer = WriterLimits()
        /// Includes `reaper.check_interval` and `perf.partial_retry_backoff`.
        public var maintenance = MaintenanceConfiguration()

        public init(path: String) {
            self.path = path
            // An agent defaults to full durability, whatever the library's default is.
            store.synchronous = .full
        }
    }

    /// `[api]`
    public struct API: Hashable, Sendable {
        /// May be empty when there is a `socketPath`.
        public var bind: [Address]
        /// A Unix socket for the API. It never uses TLS.
        public var socketPath: String?
        /// Applies to all addresses in `bind`; nil for plain HTTP.
        public var tls: TLS?
        /// Requests that name a different endpoint are rejected as misdirected.
        public var endpointName: String?
        /// If set, every request must present it.
        public var bearerToken: String?
        /// The file of named tokens. If set, every request must present one of them or `bearerToken`.
        package var tokensFile: String?
        /// `api.require_token`; nil if it is not set.
        package var requireToken: Bool?
        /// Whether the configuration asks for named tokens, from a file or from the cluster.
        package var hasNamedTokens: Bool { tokensFile != nil || requireToken == true }
        /// Whether every request must present a token. The cluster's tokens are then accepted.
        package var demandsToken: Bool { bearerToken != nil || hasNamedTokens }
        /// Whether clients are authenticated, by a token or by a certificate.
        var isGuarded: Bool { demandsToken || tls?.verifiesClients == true }
        /// The maximum size of a request body.
        public var maximumBodyBytes = defaultBodyBytes
        static let defaultBodyBytes = 64 * 1_024 * 1_024
        /// The browser origins (`https://host`) that may read; `*` for all.
        public var allowedOrigins: [String] = []
        /// The origins that may also run transactions; nil if the key is not set.
        public var writingOrigins: [String]?
        /// The host names that a local proxy may use for the agent; `*` for all.
        public var allowedHosts: [String] = []
        /// Enables `/cluster` and `/v1/cluster`.
        public var hasClusterPage = false

        public init(bind: [Address]) { self.bind = bind }
    }

    /// `[api.tls]`. Values are paths.
    public struct TLS: Hashable, Sendable {
        public var server: KeyPair
        /// The CA that verifies client certificates. The command line also uses it to verify the server.
        public var ca: String?
        /// Clients must present a certificate.
        public var verifiesClients = false
        /// For clients of the agent; see `apiForClients`.
        package var renewed: RenewedTLSFiles?

        public init(server: KeyPair) { self.server = server }
    }

    /// `[gossip]`
    public struct Gossip: Hashable, Sendable {
        public var bind: Address
        /// The address to advertise, if it differs from the bound one.
        public var external: Address?
        /// The source address of outgoing connections; see `QUICConfiguration.source`.
        public var source: Address?
        /// `host:port` or `address:port`; the port defaults to 4001. An `@` suffix names the DNS server to ask.
        public var bootstrap: [String] = []
        /// Includes `perf.min_sync_backoff` and `perf.max_sync_backoff`.
        public var sync = SyncConfiguration()
        public var security: Security
        /// Agents of different clusters ignore each other.
        public var cluster: UInt16 = 0
        /// Agents of one cluster also ignore each other if their member IDs differ, or only one has an ID.
        public var member: UInt16?
        /// The advertised region, at most `MemberAttributes.textLimit` bytes.
        public var region: String?
        /// The advertised host name, at most `MemberAttributes.textLimit` bytes; nil for the system's.
        public var hostName: String?
        public var idleTimeout = QUICConfiguration.usualIdleTimeout
        /// The number of idle connections to keep, in addition to those of broadcast.
        public var idleConnections = QUICConfiguration.usualIdleConnections
        /// A fixed UDP payload size; nil for path MTU discovery.
        public var maximumMTU: Int?
        public var disableSegmentationOffload = false
        package var compression = CompressionSettings()
        /// The threshold for snapshot transfers (`SyncConfiguration.copyBytes`).
        package var copyBytes = SyncConfiguration().copyBytes

        public init(bind: Address, security: Security) {
            self.bind = bind
            self.security = security
        }

        /// This host's name in rows and towards other nodes.
        var knownName: String { hostName ?? Environment.hostName ?? "localhost" }
        /// All names of this host: the system's with and without its domain, and the loopback names.
        var ownNames: [String] {
            let system = Environment.hostName ?? "localhost"
            return [knownName, system, String(system.prefix { $0 != "." })] + Environment.loopbackNames
        }
    }

    /// How gossip peers are authenticated, from `[gossip.tls]`. Values are paths.
    public enum Security: Hashable, Sendable {
        /// Encrypted, but no peer is verified.
        case plaintext
        /// Mutual TLS. `client` is the certificate for outgoing connections.
        case mutual(server: KeyPair, ca: String, client: KeyPair)
        /// Only the accepting side is verified, and without a CA not even that.
        case server(KeyPair, ca: String?)
    }

    /// The paths of a certificate and its key.
    public struct KeyPair: Hashable, Sendable {
        public var certificate: String
        public var key: String

        public init(certificate: String, key: String) {
            self.certificate = certificate
            self.key = key
        }
    }

    /// `[admin]`
    public struct Admin: Hashable, Sendable {
        public static let defaultSocketPath = "/var/run/corrosion/admin.sock"
        public var socketPath = Admin.defaultSocketPath

        public init() {}
    }

    /// `[consul]`
    public struct Consul: Hashable, Sendable {
        /// The agent syncs the services of the local Consul agent.
        public var isCopied = false
        /// How long Consul may be unreadable before the host gets a critical check; nil for no limit.
        var criticalAfter: Duration? = .seconds(30)
        /// Consul's address or host name, and port.
        public var address = "127.0.0.1:8501"
        public var token: String?
        /// Nil for plain HTTP.
        public var tls: TLSOptions?

        public init() {}
    }

    /// `[api.consul]` and `[api.dns]`: service discovery for Consul's clients.
    public struct Services: Hashable, Sendable {
        /// The addresses of the Consul API; empty if it is disabled.
        public var consulAddresses: [Address] = []
        /// The first of `consulAddresses`. Setting it replaces them all.
        public var consul: Address? {
            get { consulAddresses.first }
            set { consulAddresses = newValue.map { [$0] } ?? [] }
        }
        /// The Consul API's token; if nil, the HTTP API's token applies.
        public var consulToken: String?
        /// The Consul API requires no token, even if the HTTP API does.
        public var isConsulAnonymous = false
        /// The addresses of the DNS server; empty if it is disabled.
        public var dnsAddresses: [Address] = []
        /// The first of `dnsAddresses`. Setting it replaces them all.
        public var dns: Address? {
            get { dnsAddresses.first }
            set { dnsAddresses = newValue.map { [$0] } ?? [] }
        }
        /// The settings of the DNS server. Their datacenter also applies to the Consul API.
        public var dnsSettings = DNSSettings()
        /// This host's address and metadata in the catalog.
        var node = NodeDefinition()
        /// Nil unless containers are registered.
        var engine: EngineSocket?
        var containers = ContainerSettings()
        /// The listeners create the service tables at the start, so that SQL can read them before the first service exists.
        var createsTables = true

        /// Whether any listener needs the service catalog.
        var areOffered: Bool { consul != nil || dns != nil }

        public init() {}
    }

    /// `--record`: records the node's events and effects; see Sources/Protocol/event-log.md.
    public struct Recording: Hashable, Sendable {
        public var directory: String
        /// The program and its version, for readers of the event log.
        public var build: String
        /// The size limit of one run's event log; nil for the runtime's default.
        public var limitBytes: Int?
        /// Record only digests of the effects, to save space.
        public var keepsDigestsOnly = false

        public init(directory: String, build: String) {
            self.directory = directory
            self.build = build
        }
    }

    /// `[log]`
    public struct Log: Hashable, Sendable {
        public var format: AgentLog.Format = .plaintext
        public var colors = true

        public init() {}
    }
}
