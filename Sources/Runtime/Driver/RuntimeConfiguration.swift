import PatinaFeeds
import PatinaHost
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import PatinaTracing

/// The configuration of a `NodeRuntime`.
public struct RuntimeConfiguration: Sendable {
    /// The location of the database.
    public var location: StoreLocation
    /// The store's options. The runtime overrides `limits`, the commit feed and checkpointing.
    public var store = StoreOptions()
    public var writer = WriterLimits()
    public var readers = ReaderLimits()
    /// The directory of the subscription log, created if it is missing. With nil, the log is next to the database.
    public var subscriptionsPath: String?
    public var maintenance = MaintenanceConfiguration()
    /// The limits of subscriptions.
    public var subscriptions = SubscriptionLimits()
    /// The bytes of changes that may queue while subscriptions process earlier ones. Beyond this, their queries are rerun in full.
    public var pendingChangeBytes = 64 << 20
    /// Applied before the node starts.
    public var schema: [SchemaFile] = []
    /// Whether applying `schema` may drop tables and columns, and change columns.
    public var allowDestructiveSchema = false
    /// The transport's socket, security and limits. The runtime overrides its `limits`.
    public var quic: QUICConfiguration
    /// The address that other nodes use to reach this one. Port 0 means the bound port. Nil means the bound address or, for a wildcard, the
    /// address of one of the machine's interfaces.
    public var advertised: Address?
    /// The nodes to join through: `host:port`, `address:port` or `[address]:port`. The default port is 4001. Names are resolved
    /// periodically, by the system or by the DNS server whose address follows an `@`.
    public var bootstrap: [String] = []
    /// The host has a certificate from a signer of its cluster.
    package var hasJoined = false
    /// The hosts that this one knew before it had the database with this actor ID. Until that has synced, the permanent ones count as
    /// bootstrap addresses.
    package var lostPeers: @Sendable (ActorID) -> [(address: Address, isEphemeral: Bool)] = { _ in [] }

    /// Checks the syntax of a `bootstrap` entry without resolving it.
    public static func check(bootstrap entry: String) throws(RuntimeError) { _ = try BootstrapEntry(entry) }

    /// The cluster ID. Nodes of different clusters ignore each other. An ID that an operator set after this last changed takes precedence.
    public var cluster: UInt16 = 0
    /// The member ID. Nodes of one cluster also ignore each other if theirs differ, or if only one has one.
    package var member: UInt16?
    /// Formats the times in `__corro_members` as Corrosion does.
    package var hasCorrosionForms = false
    /// The attributes that this node gossips with its address.
    public var attributes = MemberAttributes()
    /// The program version that the health report carries.
    package var build = ""
    /// How often the node samples its own health. It is gossiped when it changes.
    package var healthReportPeriod = Duration.seconds(3)
    public var membership = MembershipConfiguration()
    public var broadcast = BroadcastConfiguration()
    public var sync = SyncConfiguration()
    public var limits = Limits()
    package var compression = CompressionSettings()
    package var healthSettings = HealthSettings()
    /// See `HostSettings.followsMigrationRule`.
    package var followsMigrationRule = true
    package var availability = AvailabilitySettings()
    /// The owner will call `NodeRuntime.prepare(with:)`, and the node is not ready before that.
    package var awaitsPreparation = false
    /// Set for the first start after the host was set up for a cluster.
    package var imageExit: ImageExit?
    /// Runs on a thread of its own once the database is open, before the node contacts any peer.
    package var willStart: (@Sendable (OpenedDatabase) -> Void)?
    /// Nil: revocations and the cluster identity are kept only in the database.
    package var denials: DenialFile?
    /// Nil: crashes are not recorded, and the process keeps its signal handlers.
    package var quarantine: Quarantine?
    /// Nil if tracing is off.
    package var tracer: Tracer?
    /// How often bootstrap names are resolved, normally and while this node is alone.
    public var resolvePeriod = Duration.seconds(60)
    public var resolvePeriodAlone = Duration.seconds(5)
    /// The time limit of a shutdown. The node spends what the other steps leave on handing its writes over to a peer.
    public var shutdownTimeout = Duration.seconds(5)
    /// The seed of the node's random decisions; nil takes one from the system.
    public var seed: UInt64?
    /// The event loop for the node. With nil, it gets its own, so that nothing else delays the protocol.
    public var loop: EventLoop?
    /// Where to record the node's events and effects; nil disables recording.
    public var recording: RecordingConfiguration?
    /// Receives every notice of the node, on the event loop. Must not block.
    public var observe: (@Sendable (Notice) -> Void)?

    /// - Parameters:
    ///   - location: the database.
    ///   - quic: the socket and its security.
    public init(location: StoreLocation, quic: QUICConfiguration) {
        self.location = location
        self.quic = quic
    }

    /// Combines the cluster ID and the member ID into the number that peers must share. Different member IDs of one cluster never collide,
    /// nor do different clusters while all IDs are below 255.
    package static func network(cluster: UInt16, member: UInt16?) -> UInt16 { cluster ^ (member.map { $0 &+ 1 } ?? 0).byteSwapped }

    func network(of cluster: UInt16) -> UInt16 { Self.network(cluster: cluster, member: member) }
}

extension RuntimeConfiguration {
    /// The address to advertise. `bound` has the port that the system chose.
    ///
    /// - Parameters:
    ///   - members: the addresses of persisted members.
    ///   - isCertified: returns whether the node's certificate names an address.
    func advertisedAddress(
        bound: Address, members: [Address] = [], isCertified: @escaping (Address) -> Bool = { _ in false }, logger: Logger? = nil
    ) -> Address {
        if let advertised {
            return advertised.port == 0 ? Address(high: advertised.high, low: advertised.low, port: bound.port) : advertised
        }
        guard bound.isWildcard else { return bound }
        let known = bootstrap.compactMap { text in if case .address(let address)? = try? BootstrapEntry(text) { [address] } else { nil } }
        var choice = AddressChoice.ofMachine
        choice.isCertified = isCertified
        let chosen = choice.candidates(bound: bound, bootstrap: known, members: members)[0]
        logger?.notice(
            "gossip is bound to all interfaces and no external address is configured; advertising the source address towards the peers",
            metadata: ["bound": "\(bound)", "advertised": "\(chosen)"])
        return chosen
    }
}
