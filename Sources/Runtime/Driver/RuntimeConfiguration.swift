import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Everything that a `NodeRuntime` is told when it starts.
public struct RuntimeConfiguration: Sendable {
    /// The database.
    public var location: StoreLocation
    /// How it is opened. Its `limits` are replaced by `limits` below; who follows it and who moves its log is the runtime's business.
    public var store = StoreOptions()
    public var writer = WriterBounds()
    public var readers = ReaderBounds()
    /// The directory of the log of subscriptions, made when it is missing; nil: the log lies beside the database.
    public var subscriptionsPath: String?
    public var maintenance = MaintenanceConfiguration()
    /// Bounds of followed queries.
    public var subscriptions = SubscriptionLimits()
    /// Bytes of changes that wait until followed queries have been brought up to date with earlier ones. Beyond them queries run whole.
    public var unfollowedBytes = 64 << 20
    /// Applied before the node starts.
    public var schema: [SchemaFile] = []
    /// Whether that may drop columns and tables, and change columns.
    public var allowDestructiveSchema = false
    /// The socket, who is trusted, and the bounds of the transport. Its `limits` are replaced by `limits` below.
    public var quic: QUICConfiguration
    /// The address that other nodes reach this one at. Port 0: the one that was bound. Nil: the bound address, or, when
    /// that is a wildcard, an address of one of the machine's interfaces.
    public var advertised: Address?
    /// Where to look for the cluster: `host:port`, `address:port`, `[address]:port`; the port may be left out (4001).
    /// Names are resolved again and again: by the system, or by the DNS server whose address stands behind an `@`.
    public var bootstrap: [String] = []

    /// Whether an entry of `bootstrap` can be understood. Nobody is asked for its name.
    public static func check(bootstrap entry: String) throws(RuntimeError) { _ = try BootstrapEntry(entry) }

    /// Nodes of different clusters ignore each other. One that an operator has set since this was changed comes first.
    public var cluster: UInt16 = 0
    /// Those of one cluster with different ones, or with one and without, ignore each other as well.
    package var member: UInt16?
    /// `__corro_members` has its times in the forms of Corrosion.
    package var hasCorrosionForms = false
    /// What other nodes are told of this one beside its address.
    public var attributes = MemberAttributes()
    /// What they are told of the program: its version.
    package var build = ""
    /// How often the node looks at how it is. Others hear of it when it has changed.
    package var conditionPeriod = Duration.seconds(3)
    public var membership = MembershipConfiguration()
    public var broadcast = BroadcastConfiguration()
    public var sync = SyncConfiguration()
    public var limits = Limits()
    package var compression = CompressionSettings()
    package var healthSettings = HealthSettings()
    /// Nil: crashes are not recorded, and the process keeps its signal handlers.
    package var quarantine: Quarantine?
    /// How often bootstrap names are resolved, and how often while this node is alone.
    public var resolvePeriod = Duration.seconds(60)
    public var resolvePeriodAlone = Duration.seconds(5)
    /// Seeds the node's random decisions; nil draws one from the system.
    public var seed: UInt64?
    /// Drives the node. Nil: a loop with a thread of its own, so that nothing else delays the protocol.
    public var loop: EventLoop?
    /// Where to record everything that the node handles and wants; nil: nowhere.
    public var recording: RecordingConfiguration?
    /// Receives everything that the node tells of itself, on the event loop. Must not block.
    public var observe: (@Sendable (Notice) -> Void)?

    /// - Parameters:
    ///   - location: the database.
    ///   - quic: the socket and who is trusted.
    public init(location: StoreLocation, quic: QUICConfiguration) {
        self.location = location
        self.quic = quic
    }

    /// What nodes that talk with each other have in common: both numbers in one. Members of one cluster with different numbers never
    /// share it, nor do different clusters while all numbers are below 255.
    package static func network(cluster: UInt16, member: UInt16?) -> UInt16 { cluster ^ (member.map { $0 &+ 1 } ?? 0).byteSwapped }

    func network(of cluster: UInt16) -> UInt16 { Self.network(cluster: cluster, member: member) }
}

extension RuntimeConfiguration {
    /// The address to tell others. `bound` has the port that the system chose.
    ///
    /// - Parameters:
    ///   - members: addresses of members that are remembered.
    ///   - isCertified: whether the node's certificate names the host of an address.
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
            "the socket listens on all interfaces and no external address is configured; advertising the one from which others are reached",
            metadata: ["bound": "\(bound)", "advertised": "\(chosen)"])
        return chosen
    }
}
