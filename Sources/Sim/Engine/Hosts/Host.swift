import PatinaProtocol
import PatinaSimDisk
import PatinaSimScenario
import PatinaStore

/// A simulated machine: it outlives the processes that run on it, and so does its disk.
package final class Host {
    package let index: Int
    package let address: Address
    /// Another one once the disk has been wiped.
    @exclusivity(unchecked) package var identity: ActorID
    package let bootstrap: [Address]
    /// Name of the in-memory database, unique in this process.
    let storeName: String
    package let wall: WallClock
    package let settings: NodeSettings
    /// When the process is started for the first time.
    let startAt: Instant

    /// Counts the processes of this machine; those of one that has ended are stale. 0 before the first.
    @exclusivity(unchecked) package var life = 0
    @exclusivity(unchecked) package var process: Process?
    /// When the present process was started.
    @exclusivity(unchecked) package var upSince = Instant.zero
    /// Crash faults that hold the machine down at present.
    var heldDownBy = 0
    /// Faults that make the machine stand still at present.
    @exclusivity(unchecked) package var pausedBy = 0
    /// The strikes that do either.
    var holders: [Int] = []
    /// The strikes that make the process slow, and those that make its disk fail or wait.
    var slowers: [Int] = []
    var spoilers: [Int] = []
    /// How long the process is busy with one event.
    package var eventCost: Duration = .zero
    /// When the process has handled what it was given.
    var busyUntil = Instant.zero
    /// When a pause or slowness last ended.
    package var lastHindered = Instant(nanoseconds: -1)
    package var inbox = Inbox()
    /// It stands still, is slow, or has not caught up since.
    package var isHindered = false
    package var anchor: MemoryAnchor?
    /// What it has in place of a database; nil where it has one.
    @exclusivity(unchecked) var light: LightStore?
    /// Those that follow queries here.
    @exclusivity(unchecked) var clients: [FollowingClient] = []
    /// Keeps the log of subscriptions while no process has it open.
    var logAnchor: MemoryAnchor?
    var powerLosses = 0
    /// The schema that it got last; nil: the one of the beginning.
    var schemaChange: SchemaChange?
    /// The disk was full when it came.
    var lacksRoomForSchema = false
    /// The wire version of the present process, and of the next one.
    @exclusivity(unchecked) package var wire = WireVersion.own
    var nextWire = WireVersion.own
    /// Sessions that have brought something to a process of another major version.
    var heardSessions: Set<SessionID> = []
    // What some mutants remember.
    /// The machine that this one waits for, and what it sends after that.
    var waitsFor: Int?
    var heldBack: [Effect] = []
    /// Transactions that have come and wait for the writer, and whether it knows of them.
    @exclusivity(unchecked) var waiting: [PlannedTransaction] = []
    var isAwaited = false
    /// When the store of the present process does what nobody asks for.
    var plan = MaintenancePlan(MaintenanceConfiguration(), now: .zero)
    /// A step of the store's upkeep is on its way.
    var isUpkeepScheduled = false
    /// In scenarios that break disks.
    var disk: SimulatedDisk?
    /// How long a sync takes while the disk is slow.
    var syncTime: ClosedRange<Duration>?
    /// The disk may have lost what was acknowledged: no more is promised than that peers still have it.
    package var hasLostData = false
    /// The disk may hold what no store has written, so that a store that fails need not be at fault.
    var isDamaged = false
    /// Who writes here, for the record of acknowledged writes: another one after data was lost, because what it writes then knows
    /// nothing of what it wrote before. The machine is this modulo the number of machines.
    package var writer: Int
    static let databasePath = "state.db"
    /// When the disk has written everything that it was given.
    @exclusivity(unchecked) var diskFree = Instant.zero
    /// Draws the disk's latencies.
    @exclusivity(unchecked) var diskRandom: Random
    /// Draws the times of the transport.
    @exclusivity(unchecked) private var transportRandom: Random
    private(set) var nodeRandom: Random

    package var sessions: [SessionID: SessionEnd] = [:]
    var nextPeerSession: UInt64 = 0
    /// Connections that ever touched this machine.
    var connections: [Int] = []

    /// One end of a session: its place in the table, and 0 for the end that opened it, 1 for the other.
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
        nodeRandom = random.fork("node")
    }

    /// Creates the hosts of a scenario, each with its own settings, wall clock and random streams.
    static func all(of scenario: Scenario, clock: VirtualClock, random: Random) -> [Host] {
        let count = scenario.topology.nodes
        let unique = StoreLocation.uniqueName("simulation")
        let settings = scenario.nodeSettings(random.fork("where"))
        var hosts: [Host] = []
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
                wall.drift(by: drifts.below(2 * settings.machine.clockDrift + 1) - settings.machine.clockDrift, strike: -1)
            }
            hosts.append(
                Host(
                    index: index, address: SimulatedAddress.address(of: index),
                    bootstrap: scenario.topology.contacts(of: index, using: &choices).map(SimulatedAddress.address),
                    storeName: "\(unique)-\(index)", settings: settings, wall: wall,
                    startAt: .zero + .nanoseconds(scenario.topology.join.over.nanoseconds / Int64(count) * Int64(index)), random: own))
        }
        return hosts
    }

    /// The machine, and the processes that it starts from now on, draw from other streams.
    func reseed(_ random: Random) {
        diskRandom = random.fork("disk")
        transportRandom = random.fork("transport")
        nodeRandom = random.fork("node")
        disk?.reseed(nodeRandom.fork("disk"))
    }

    /// What the next datagram or message of this machine takes besides its link.
    func transportTime() -> Duration {
        let range = settings.machine.transportTime
        return range.upperBound == .zero ? .zero : transportRandom.duration(in: range)
    }
}

/// A running process: a node and its store.
package final class Process {
    @exclusivity(unchecked) package var node: Node
    /// Nil at a machine with a light store.
    package let store: Store?
    /// Nil where nobody follows a query.
    let followed: FollowedQueries?
    /// The connections beside the writer, where there is a disk.
    var reader: StoreReader?
    var checkpointer: Checkpointer?
    /// The store as it was verified last.
    var verified: VerifiedState?
    /// The digest of its rows as it was taken last: a check that waits for rows to agree asks ten times a second.
    var content: (digest: Fingerprint, of: VerifiedState)?
    /// Small databases should meet checkpoints, too.
    var log = LogGrowth(enough: 200)

    package convenience init(node: consuming Node, store: Store?) { self.init(node: node, store: store, followed: nil) }

    init(node: consuming Node, store: Store?, followed: FollowedQueries?) {
        self.node = node
        self.store = store
        self.followed = followed
    }
}
