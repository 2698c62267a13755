import PatinaProtocol

/// A node at one moment, as doors tell of it. `StatusMetric` has the names of its numbers.
public struct TelemetrySnapshot: Hashable, Sendable {
    public var actor: ActorID
    /// Members that are alive or suspected, this node included.
    public var aliveMembers: Int
    /// Versions that are known to exist and are not here.
    public var gaps: UInt64
    /// Chunks of other nodes that wait for the store.
    public var queueLength: Int
    /// Versions that wait for a table or column that is not in the schema here yet.
    public var waitingVersions: Int
    /// The tables that those versions need and the local schema lacks.
    public var missingTables: [String] = []
    /// Values and rows of other nodes that no table here takes as they are.
    public var heldValues: Int
    /// How long the versions of other nodes took to be applied here: what 99 of 100 of the last two minutes did not
    /// exceed. Nil when there were none.
    public var lag99: Duration?
    /// What is known of every actor's versions, in ascending order of actor.
    public var progress: [Progress]
    /// The node has what its peers knew when it started.
    public var hasCaughtUp = true
    /// Bytes that the database's disk has left; nil when nobody knows.
    public var freeBytes: UInt64?
    /// What an operator should look at, a sentence each. Empty when all is well.
    public var problems: [String] = []
    /// What the comparison with other replicas has found since the node started.
    public var audit = AuditStatus()
    /// Local transactions that wait for the writer.
    public var waitingTransactions = 0
    /// Of everything that is known: equal on nodes that have the same.
    public var digest: Fingerprint?
    /// What the node and its transport have done since the start.
    public var counters = NodeCounters()
    public var transport = QUICCounters()
    package var compression = CompressionCounters()
    /// Versions, rows and templates that are skipped because they crashed the agent.
    package var quarantined = 0
    /// Nil unless the node takes one.
    package var copy: IncomingSnapshot?
    /// The current health problems of this host, with their kind and age. Unlike `problems`, they are debounced.
    package var healthProblems: [HealthProblem] = []

    // MARK: Optional sections, empty unless requested with `TelemetrySections`

    /// Every known member, this node included, in ascending order of actor.
    package var members: [Member] = []
    package var metrics: NodeMetrics?
    package var database: DatabaseStatistics?
    /// Every known member with its health report, this node and dead members included.
    package var hosts: [HostReport] = []

    /// `lag99`; 0 without one.
    public var lagSeconds: Double { lag99.map { Double($0.nanoseconds) / 1e9 } ?? 0 }

    /// What is known of one actor's versions.
    public struct Progress: Hashable, Sendable {
        public var actor: ActorID
        /// The highest version of which anything is known.
        public var head: UInt64
        /// Versions of which nothing is here.
        public var needs: IntervalSet
        /// Versions that are here in part, in ascending order.
        public var partials: [UInt64]

        public init(actor: ActorID, head: UInt64, needs: IntervalSet, partials: [UInt64]) {
            self.actor = actor
            self.head = head
            self.needs = needs
            self.partials = partials
        }
    }

    public init(
        actor: ActorID, aliveMembers: Int = 1, gaps: UInt64 = 0, queueLength: Int = 0, waitingVersions: Int = 0, heldValues: Int = 0,
        lag99: Duration? = nil, progress: [Progress] = []
    ) {
        self.actor = actor
        self.aliveMembers = aliveMembers
        self.gaps = gaps
        self.queueLength = queueLength
        self.waitingVersions = waitingVersions
        self.heldValues = heldValues
        self.lag99 = lag99
        self.progress = progress
    }
}
