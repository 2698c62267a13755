import PatinaHost
import PatinaProtocol
import PatinaSimDisk
import PatinaSimScenario
import PatinaStore

/// A simulated machine. The host and its disk outlive the processes that run on it.
package final class SimulatedHost {
    package let index: Int
    package let address: Address
    /// The actor ID. It changes when the disk is wiped.
    @exclusivity(unchecked) package var identity: ActorID
    package internal(set) var bootstrap: [Address]
    /// Set during a `reused-address` fault: the actor from before it, and the bootstrap list that applies instead.
    var secondCluster: (formerActor: ActorID, bootstrap: [Address])?
    /// The bootstrap list names no other host.
    var isFirst: Bool { (secondCluster?.bootstrap ?? bootstrap).allSatisfy { $0 == address } }
    /// The versions that the last process had when it ended; nil if the disk has lost some since, or if nothing checks them.
    var lastLedger: VersionLedger?
    let identityFile = IdentityFile()
    /// Nil unless the scenario has a CA.
    @exclusivity(unchecked) var credentials: MachineCredentials?
    /// The same, and nil while the host is down. It precedes `process`, whose node starts with its denials.
    var trust: TrustProcess?
    /// How often a machine with a new name has joined in this one's place.
    var renames = 0
    /// How often all files were rolled back.
    var rollbacks = 0
    /// When the disk was last replaced with a copy of another host's.
    var clonedAt: Instant?
    /// Its next process starts from the machine image.
    var isImageInstance = false
    /// What the host would have in its database if it ran controllers.
    var clusterIdentity: ClusterIdentity?
    /// Name of the in-memory database, unique in this process.
    let storeName: String
    package let wall: WallClock
    package let settings: NodeSettings
    /// When the process is started for the first time.
    var startAt: Instant

    /// Identifies the current process. It is 0 before the first start and increases with each one.
    @exclusivity(unchecked) package var processID = 0
    @exclusivity(unchecked) package var process: Process?
    /// When the current process started.
    @exclusivity(unchecked) package var upSince = Instant.zero
    /// The number of active faults that keep the host down.
    var heldDownBy = 0
    /// The number of active faults that keep its processes from opening their listeners.
    var listenerFailures = 0
    /// The number of rows that another program has changed.
    var foreignRows = 0
    /// The number of active faults that pause the host.
    @exclusivity(unchecked) package var pausedBy = 0
    /// The firings that keep the host down or paused.
    var holders: [Int] = []
    /// A fault that never ends has paused it.
    var isFrozen = false
    /// True if it has a process that will read what arrives now.
    var receives: Bool { isUp && !isFrozen }
    /// The firings that make its disk fail or stall.
    var diskFaults: [Int] = []
    /// How long the process is busy with one event.
    package var eventCost: Duration = .zero
    /// When the process finishes its current event.
    var busyUntil = Instant.distantPast
    /// When a pause or slowdown last ended.
    package var lastStalled = Instant(nanoseconds: -1)
    package var inbox = Inbox()
    /// True while the host is paused, slow or still working off its inbox.
    package var isStalled = false
    package var anchor: MemoryAnchor?
    /// The stand-in for a database; nil if the host has a real store.
    @exclusivity(unchecked) var light: LightStore?
    /// The clients that subscribe to queries on this host.
    @exclusivity(unchecked) var clients: [SimulatedSubscriber] = []
    /// Keeps the in-memory subscription log alive between processes.
    var logAnchor: MemoryAnchor?
    var powerLosses = 0
    /// The latest schema change; nil while the host has the initial schema.
    var schemaChange: SchemaChange?
    /// True if the schema change failed because the disk was full.
    var lacksSpaceForSchema = false
    /// The wire versions of the current and the next process.
    @exclusivity(unchecked) package var wire = WireVersion.own
    var nextWire = WireVersion.own
    /// For a process of another major version, the sessions whose envelope has already arrived.
    var startedSessions: Set<SessionID> = []
    // State for mutants.
    /// For `stall-spreads`: the peer that this host is blocked on, and the effects held back meanwhile.
    var waitsFor: Int?
    var heldBack: [Effect] = []
    /// The transactions that wait for the writer, and whether their commit is scheduled.
    @exclusivity(unchecked) var waiting: [PlannedTransaction] = []
    var isAwaited = false
    /// The maintenance schedule of the current process's store.
    var plan = MaintenancePlan(MaintenanceConfiguration(), now: .zero)
    /// True if a step of background schema work is scheduled.
    var isSchemaWorkScheduled = false
    /// Nil unless the scenario simulates disks.
    var disk: SimulatedDisk?
    /// How long a sync takes while the disk is slow.
    var syncTime: ClosedRange<Duration>?
    /// True if the disk may have lost acknowledged writes. Only its peers are then required to have them.
    package var hasLostData = false
    package var isRemoved = false
    /// The keys whose certificates the current process refuses.
    var revokedKeys: [PublicKeyID] = []
    /// True if the disk may be corrupt, so that store errors are expected.
    var isDamaged = false
    /// Identifies this host in `AcknowledgedWrites`. It changes after data loss, because later writes are then unrelated to earlier ones.
    /// Modulo the number of hosts, it equals `index`.
    package var writer: Int
    static let databasePath = "state.db"
    /// When the disk finishes its queued writes.
    @exclusivity(unchecked) var diskFree = Instant.zero
    /// The random stream for disk latencies.
    @exclusivity(unchecked) var diskRandom: Random
    /// The random stream for `transportTime()`.
    @exclusivity(unchecked) private var transportRandom: Random
    /// The random stream for interactive clients.
    var clientRandom: Random
    private(set) var nodeRandom: Random

    package var sessions: [SessionID: SessionEnd] = [:]
    var nextPeerSession: UInt64 = 0
    /// All connections that this host has ever had.
    var connections: [Int] = []

    /// One end of a session: its slot in the table, and 0 for the opening end or 1 for the accepting end.
    package struct SessionEnd {
        package let session: Int
        package let end: Int
    }

    package init(
        index: Int, address: Address, bootstrap: [Address], storeName: String, settings: NodeSettings, wall: WallClock,
        startAt: Instant, random: Random
    ) {
        self.index = index
        writer = index
        self.address = address
        self.bootstrap = bootstrap
        self.storeName = storeName
        self.settings = settings
        self.wall = wall
        eventCost = settings.machine.eventTime
        self.startAt = startAt
        var identities = random.fork("identity")
        identity = ActorID.random(using: &identities)
        diskRandom = random.fork("disk")
        transportRandom = random.fork("transport")
        clientRandom = random.fork("clients")
        nodeRandom = random.fork("node")
    }

    /// Creates the hosts of a scenario, each with its own settings, wall clock and random streams.
    static func all(of scenario: Scenario, clock: VirtualClock, random: Random) -> [SimulatedHost] {
        let count = scenario.topology.nodes
        let unique = StoreLocation.uniqueName("simulation")
        let settings = scenario.nodeSettings(random.fork("where"))
        var hosts: [SimulatedHost] = []
        hosts.reserveCapacity(count)
        for index in 0..<count {
            let own = random.fork("host", UInt64(index))
            var choices = own.fork("choices")
            let settings = settings[index]
            let limit = settings.machine.clockSkew
            let skew: Duration = limit > .zero ? choices.duration(in: .zero...(limit * 2)) - limit : .zero
            let wall = WallClock(clock: clock, skew: skew)
            if settings.machine.clockDrift > 0 {
                var drifts = own.fork("drift")
                wall.drift(by: drifts.below(2 * settings.machine.clockDrift + 1) - settings.machine.clockDrift, firing: -1)
            }
            hosts.append(
                SimulatedHost(
                    index: index, address: SimulatedAddress.address(of: index),
                    bootstrap: scenario.topology.contacts(of: index, using: &choices).map(SimulatedAddress.address),
                    storeName: "\(unique)-\(index)", settings: settings, wall: wall,
                    startAt: .zero + .nanoseconds(scenario.topology.join.over.nanoseconds / Int64(count) * Int64(index)), random: own))
        }
        return hosts
    }

    /// The host name and the key of the certificate. Neither changes when the disk is wiped.
    var name: String { renames == 0 ? "node-\(index)" : "node-\(index)-\(renames + 1)" }
    var keyID: PublicKeyID {
        if let credentials { return credentials.key }
        guard let key = PublicKeyID(bytes: ActorID(high: 0, low: UInt64(index)).bytes) else { preconditionFailure("a key ID has 16 bytes") }
        return key
    }

    /// Whether data that is already in flight from a peer is dropped, because this host has revoked its certificate.
    func drops(from peer: SimulatedHost) -> Bool {
        guard let credentials, let other = peer.credentials else { return false }
        return credentials.standing(of: other.presented) == .revoked
    }

    /// What the node advertises about the host, apart from its features and its process.
    func attributes(region: String?, hasKey: Bool) -> MemberAttributes {
        let attributes = MemberAttributes(host: settings.machine.isNamed ? name : nil, region: region).with(keyIDs: hasKey ? [keyID] : [])
        return settings.machine.isEphemeral ? attributes.markedEphemeral() : attributes
    }

    /// Switches the host and its future processes to new random streams.
    func reseed(_ random: Random) {
        diskRandom = random.fork("disk")
        transportRandom = random.fork("transport")
        nodeRandom = random.fork("node")
        clientRandom = random.fork("clients")
        disk?.reseed(nodeRandom.fork("disk"))
    }

    /// The processing time of the next datagram or message, in addition to the link latency.
    func transportTime() -> Duration {
        let range = settings.machine.transportTime
        return range.upperBound == .zero ? .zero : transportRandom.duration(in: range)
    }
}

/// A simulated agent process: a node and its open store. It is discarded when the process crashes.
package final class Process {
    package let core: Host
    package var node: Node { _read { yield core.node } }
    /// Nil unless the scenario selects an agent's defaults.
    var agent: AgentProcess?
    /// Nil on a host with a light store.
    package let store: Store?
    /// Nil if the host has no subscribers.
    let queries: HostSubscriptions?
    /// The read and checkpoint connections, opened on demand.
    var reader: StoreReader?
    var checkpointer: Checkpointer?
    /// The state of the store when it last passed verification.
    var verified: VerifiedState?
    /// The cached digest of the rows. A convergence check asks for it ten times a second.
    var content: (digest: Fingerprint, of: VerifiedState)?
    /// A low threshold, so that small databases are checkpointed too.
    var log = LogGrowth(enough: 200)
    /// The process is shutting down and accepts no transactions.
    var isStopping = false
    /// What faults have asked of it while it was paused. The fault plan bounds their number.
    var afterPause: [() -> Void] = []
    var records: ClusterRecordCursor
    let leases = ProcessLeases()

    init(core: Host, store: Store?, queries: HostSubscriptions? = nil) {
        self.core = core
        records = ClusterRecordCursor(kinds: core.settings.runsControllers ? Host.recordKinds : ClusterRecord.Kind.ofNode)
        self.store = store
        self.queries = queries
    }
}
