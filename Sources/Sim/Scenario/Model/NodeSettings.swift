import PatinaHost
import PatinaProtocol
import PatinaStore

/// The `[node]` section of a scenario: the protocol configuration, and the properties of the simulated machine.
public struct NodeSettings: Hashable, Sendable {
    public var membership = MembershipConfiguration()
    public var broadcast = BroadcastConfiguration()
    public var sync = SyncConfiguration()
    public var limits = Limits()
    public var machine = Machine()
    /// The tables in which the latest write wins, as with an agent's `db.latest_write_wins`.
    package var latestWriteWins: [String] = []
    package var availability = AvailabilitySettings()
    package var dropRetention = SharedSchemaOptions().dropRetention
    /// Unlike an agent, a node accepts local constraints by default.
    package var schemaRules = ClusterObservation.SchemaRules(allowsLocalConstraints: true, requiresAllHosts: false)
    package var keyRetention = KeyValueTable.retention
    /// How long after `heal` the host must have recovered. Zero turns that check off.
    package var recoveryTime = Duration.zero
    /// The checks of rows leave out those that a fault may destroy or damage within the documented limits.
    package var acceptsLimits = false
    /// Has no effect. Older scenario files set it.
    package var acceptsKnownFaults = false
    /// The lifetime of the hosts' certificates; nil if the cluster has no CA.
    package var certificateSeconds: Int?

    public init() {}

    /// The settings of an agent whose configuration sets nothing.
    package static var agent: NodeSettings {
        var settings = NodeSettings()
        (settings.machine.isAgent, settings.machine.isNamed, settings.machine.reportsHealth) = (true, true, true)
        (settings.machine.copies, settings.machine.synchronous) = (true, .full)
        return settings
    }

    /// The protocol configuration alone.
    package var protocolSettings: ProtocolSettings {
        var settings = ProtocolSettings()
        settings.membership = membership
        settings.broadcast = broadcast
        settings.sync = sync
        settings.limits = limits
        return settings
    }

    /// The disk, clock, CPU and transport of a simulated machine.
    public struct Machine: Hashable, Sendable {
        /// How long the writer is busy with one operation.
        public var diskWrite: ClosedRange<Duration> = .microseconds(300)...(.microseconds(900))
        /// How long a read takes. Reads run concurrently.
        public var diskRead: ClosedRange<Duration> = .microseconds(100)...(.microseconds(400))
        /// The durability of acknowledged transactions. It matters only with simulated disks.
        public var synchronous = Synchronous.normal
        /// Use a simulated disk even if the scenario has no disk fault.
        public var hasDisk = false
        /// The store's maintenance intervals. They matter only with simulated disks.
        public var maintenance = MaintenanceConfiguration()
        /// The tombstone retention. Zero keeps tombstones forever.
        public var tombstones = Duration.zero
        /// The maximum wall clock offset in either direction. Each machine gets a random offset.
        public var clockSkew: Duration = .zero
        /// The maximum wall clock drift in either direction, in parts per million. Each machine gets a random rate.
        public var clockDrift = 0
        /// True if the node's region is configured. Otherwise the node has to discover it.
        public var knowsRegion = true
        /// True if the node sends and receives snapshots, according to `sync.copy_above`.
        package var copies = false
        /// True if the node sends health reports, as an agent does.
        package var reportsHealth = false
        /// True if the node advertises a host name, which it keeps when its disk is wiped.
        package var isNamed = false
        package var isEphemeral = false
        /// True if the node runs the controllers of an agent, on a simulated disk.
        package var isAgent = false
        package var mutant: ScenarioMutant?
        /// The share of the built-in workloads' transactions that are interactive, in parts per million.
        package var interactiveShare: UInt32 = 0
        /// How long their clients take for each request.
        package var thinkTime: ClosedRange<Duration> = .microseconds(50)...(.microseconds(1_200))
        /// As an agent's `api.pg.lease_timeout`.
        package var leaseTimeout = Duration.seconds(5)
        /// How long a process is busy with one event.
        public var eventTime: Duration = .zero
        /// The processing time of a datagram or message at both ends together: encryption, system calls and scheduling.
        public var transportTime: ClosedRange<Duration> = .zero...(.zero)
        /// How long an unresponsive connection stays open.
        public var idleTimeout: Duration = .seconds(30)
        /// How long a connection attempt lasts.
        public var connectTimeout: Duration = .seconds(5)
        /// If true, only connections used by broadcast stay open, and datagrams also wait for handshakes.
        package var isCold = false
        /// The bits per second that all connections of the machine share in each direction; nil means unlimited.
        package var uplink: UInt64?
        package var downlink: UInt64?
        /// The number of bytes that can queue at each of the two before datagrams are dropped.
        package var linkQueueBytes = 64 * 1_024

        public init() {}

        package var tombstoneRetention: Duration? { tombstones > .zero ? tombstones : nil }

        /// The interval between maintenance passes. Setting it also shortens the other maintenance intervals, but never lengthens them.
        var maintenanceInterval: Duration {
            get { maintenance.passInterval }
            set {
                let usual = MaintenanceConfiguration()
                maintenance.passInterval = newValue
                maintenance.vacuumInterval = min(usual.vacuumInterval, newValue)
                maintenance.ledgerInterval = min(usual.ledgerInterval, newValue)
            }
        }
    }
}

extension Scenario {
    /// How long after the last fault every admitted host must be a member again.
    package static let rejoinTime = Duration.seconds(60)

    /// The value of `disk.synchronous` for reports, or `mixed` if `[[node.where]]` changes it for some nodes.
    package var durability: String {
        let isMixed = nodeOverrides.contains { override in
            var settings = node
            override.apply(to: &settings)
            return settings.machine.synchronous != node.machine.synchronous
        }
        return isMixed ? "mixed" : node.machine.synchronous.rawValue
    }

    /// The settings of each node: `[node]` with the `[[node.where]]` overrides applied.
    ///
    /// - Parameter random: chooses the nodes of each override.
    package func nodeSettings(_ random: Random) -> [NodeSettings] {
        var settings = Array(repeating: node, count: topology.nodes)
        let noneTaken = [Bool](repeating: false, count: topology.nodes)
        for (index, override) in nodeOverrides.enumerated() {
            var own = random.fork("override", UInt64(index))
            for node in override.select.choose(from: topology, taken: noneTaken, using: &own) { override.apply(to: &settings[node]) }
        }
        return settings
    }
}
