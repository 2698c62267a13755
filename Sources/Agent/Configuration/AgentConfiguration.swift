import PatinaClient
import PatinaDNS
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaRuntime
import PatinaStore
import PatinaTemplates

/// What an agent is told: the file, the environment over it, and defaults. Read once, at start.
public struct AgentConfiguration: Sendable {
    public var database: Database
    public var api: API
    public var gossip: Gossip
    public var admin = Admin()
    public var log = Log()
    /// `[[template]]`: files that the agent keeps in step with its data.
    public var templates: [TemplateRule] = []
    public var consul = Consul()
    public var services = Services()
    /// From the command line only: what is recorded holds user data, so nobody records by an oversight in a file.
    public var recording: Recording?
    /// No key of the file: the version of the program, which other members are told.
    package var build = ""
    /// For experiments only, and no key of the file: eight bytes that say by how many nanoseconds the wall clock is off, little-endian.
    /// They are read whenever the time is asked for.
    public var clockOffsetFile: String?
    /// For experiments only, and no key of the file: other settings of the protocol than the default ones, as `ProtocolSettings.bytes`.
    public var protocolSettingsFile: String?
    /// `perf.available_mb`: the memory that the agent is to live in, in bytes; nil: what the system allows.
    public var availableBytes: Int?
    /// `perf.memory_mb`: what requests may take together, in bytes; nil: see `MemoryBudget`.
    public var requestBytes: Int?
    /// `perf.temporary_mb`: what the temporary files of all statements may take together, in bytes.
    public var temporaryBytes = 4 << 30
    /// What was found and does nothing, and doors that stand open: misspelled keys, keys of Corrosion's that have no effect here, an API
    /// that asks for no token. One sentence each.
    public var warnings: [String] = []
    var metrics = MetricsConfiguration()
    /// `[troubles]`
    var healthSettings = HealthSettings()
    var certificateDays = defaultCertificateDays
    static let defaultCertificateDays = 14
    /// The file has a token in it. One from the environment is none.
    var hasSecretsInFile = false
    /// The keys as the file and the environment gave them, by their proper names.
    var given = ConfigurationTable()

    public init(database: Database, api: API, gossip: Gossip) {
        self.database = database
        self.api = api
        self.gossip = gossip
    }

    /// `[db]`
    public struct Database: Sendable {
        public var path: String
        /// Schema files, or directories of which every `.sql` file is taken.
        public var schemaPaths: [String] = []
        /// Whether schema files may drop columns and tables, and change columns, at the start and at every reload.
        public var allowDestructiveSchema = false
        /// Bound of the writing connection's page cache; nil: see `MemoryBudget`.
        public var cacheKiB: Int?
        /// What the store is told, by keys of `[db]` and `[perf]`. The shares of `MemoryBudget` are put in at the start.
        public var store = StoreOptions()
        /// The directory of the log of subscriptions; nil: it lies beside the database.
        public var subscriptionsPath: String?
        /// Has `perf.sql_tx_timeout`.
        public var writer = WriterBounds()
        /// Has `reaper.check_interval` and `perf.partial_retry_backoff`.
        public var maintenance = MaintenanceConfiguration()

        public init(path: String) {
            self.path = path
            // Who embeds a store chooses; who runs an agent loses nothing unless they say so.
            store.synchronous = .full
        }
    }

    /// `[api]`
    public struct API: Hashable, Sendable {
        /// May be empty when there is a `socketPath`.
        public var bind: [Address]
        /// A Unix socket that speaks plain HTTP, with TLS or without.
        public var socketPath: String?
        /// For all addresses of `bind`; nil: they speak plain HTTP.
        public var tls: TLS?
        /// When a request names another endpoint than this one, it came to the wrong agent.
        public var endpointName: String?
        /// Demanded of every request when set.
        public var bearerToken: String?
        /// Of named tokens. With it a token is demanded of every request: one of them, or `bearerToken`.
        package var tokensFile: String?
        /// Bytes of one request body.
        public var maximumBodyBytes = usualBodyBytes
        static let usualBodyBytes = 64 * 1_024 * 1_024
        /// Origins (`https://host`) of pages that may read everything in a browser; `*`: all.
        public var allowedOrigins: [String] = []
        /// Those of pages that may run transactions as well; nil: nobody has thought of it.
        public var writingOrigins: [String]?
        /// Names by which a proxy calls the agent over loopback; `*`: all.
        public var allowedHosts: [String] = []
        /// `/cluster` and `/v1/cluster` are answered.
        public var hasClusterPage = false

        public init(bind: [Address]) { self.bind = bind }
    }

    /// `[api.tls]`. Values are paths.
    public struct TLS: Hashable, Sendable {
        public var server: KeyPair
        /// What clients' certificates are checked by, and the server's by the command line.
        public var authority: String?
        /// Clients must show a certificate.
        public var verifiesClients = false

        public init(server: KeyPair) { self.server = server }
    }

    /// `[gossip]`
    public struct Gossip: Hashable, Sendable {
        public var bind: Address
        /// The address that other nodes reach this one at, when it is not the bound one.
        public var external: Address?
        /// Where calls of other nodes come from; see `QUICConfiguration.source`.
        public var source: Address?
        /// `host:port`, `address:port` or either without the port (4001); behind an `@` the DNS server that is asked for the name.
        public var bootstrap: [String] = []
        /// Has `perf.min_sync_backoff` and `perf.max_sync_backoff`.
        public var sync = SyncConfiguration()
        public var security: Security
        /// Agents of different clusters ignore each other.
        public var cluster: UInt16 = 0
        /// Those of one cluster with different ones, or with one and without, ignore each other as well.
        public var member: UInt16?
        /// The region that other nodes are told, at most `MemberAttributes.textLimit` bytes.
        public var region: String?
        /// The name that other nodes are told, at most `MemberAttributes.textLimit` bytes; nil: that of the system.
        public var hostName: String?
        public var idleTimeout = QUICConfiguration.usualIdleTimeout
        /// Connections that are kept while nothing is sent; those of broadcast are kept beyond it.
        public var idleConnections = QUICConfiguration.usualIdleConnections
        /// Bytes of a UDP payload, fixed; nil: found out.
        public var maximumMTU: Int?
        public var disableSegmentationOffload = false
        package var compression = CompressionSettings()
        /// As `SyncConfiguration.copyBytes`.
        package var copyBytes = SyncConfiguration().copyBytes

        public init(bind: Address, security: Security) {
            self.bind = bind
            self.security = security
        }

        /// The name by which rows, and other nodes, speak of this host.
        var knownName: String { hostName ?? Environment.hostName ?? "localhost" }
        /// All names that this host gives itself: the system's with its domain and without, and those of loopback.
        var ownNames: [String] {
            let system = Environment.hostName ?? "localhost"
            return [knownName, system, String(system.prefix { $0 != "." })] + Environment.loopbackNames
        }
    }

    /// Who may join, by the rules of `[gossip.tls]`. Values are paths.
    public enum Security: Hashable, Sendable {
        /// Encrypted, and nobody is verified.
        case plaintext
        /// Both sides prove that they are members. `client` may replace the certificate in the client's role.
        case mutual(server: KeyPair, authority: String, client: KeyPair)
        /// Only those prove it who are called; without an authority nobody does.
        case server(KeyPair, authority: String?)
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
        /// The agent itself copies the services of the Consul agent on its host.
        public var isCopied = false
        /// Where that one listens: an address or a name, and a port.
        public var address = "127.0.0.1:8501"
        public var token: String?
        /// Nil: it speaks plain HTTP.
        public var tls: TLSOptions?

        public init() {}
    }

    /// `[api.consul]` and `[api.dns]`: how programs find services that know Consul.
    public struct Services: Hashable, Sendable {
        /// Where Consul's HTTP API is offered; nil: nowhere.
        public var consul: Address?
        /// Demanded of every request there; nil: that of the HTTP API is.
        public var consulToken: String?
        /// Nobody needs a token there, although the HTTP API demands one.
        public var isConsulAnonymous = false
        /// Where DNS is answered; nil: nowhere.
        public var dns: Address?
        /// The datacenter in it counts for both.
        public var dnsSettings = DNSSettings()

        /// Some door answers from the catalogue of services.
        var areOffered: Bool { consul != nil || dns != nil }

        public init() {}
    }

    /// `--record`: everything that the node handles and wants; see docs/reference/event-log.md.
    public struct Recording: Hashable, Sendable {
        public var directory: String
        /// The program and its version, for people who read the log.
        public var build: String
        /// Bytes that the log of one start may have; nil: the runtime's default.
        public var limitBytes: Int?
        /// Only digests of the effects, which takes fewer bytes.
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
