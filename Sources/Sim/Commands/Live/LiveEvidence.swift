import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimScenario

/// Everything that a live run recorded, as input for evaluating its checks. Times come from the machine's monotonic clock.
package struct LiveEvidence: Sendable {
    package var scenario: Scenario
    package var seed: UInt64
    package var faults: FaultPlan
    /// When the scenario began.
    package var zero: Instant
    /// The processes, in any order.
    package var processes: [AgentProcess] = []
    package var pauses: [Pause] = []
    /// Transactions that agents acknowledged, in any order.
    package var acknowledged: [Acknowledged] = []
    /// The rows of transactions that got no response, and so may or may not be committed.
    package var uncertain: [RowWrite] = []
    /// The number of acknowledged transactions that changed nothing, and so have no version.
    package var unchanged: UInt64 = 0
    /// The number of transactions that failed, including those whose connection broke.
    package var refused: UInt64 = 0
    /// Each agent's tables at the end, or nil if it was not running.
    package var tables: [Tables?] = []
    package var commands = Commands()
    /// What the faults were seen to do, or nil if that was not observed.
    package var effects: FaultEffects?
    package var trust = Trust()
    package var subscriptions: [Subscription] = []
    /// The bootstrap peers of each agent.
    package var contacts: [[Int]] = []
    /// The problems found by verifying each agent's database after the run, or nil if it was not verified.
    package var verification: [[String]?] = []
    /// The agents' results for the SQL checks, and the outcomes of the workloads.
    package var rules: SQLCheckTracker?
    package var tally: WorkloadTally?
    package var network = Network()
    /// The relay's delay error, as a distribution and per datagram.
    package var delayError = Histogram()
    package var passes = RelayPasses()
    /// True if the machine was so busy that agents waited for a CPU, and the scenario does not slow any agent permanently.
    package var areProcessorsScarce = false
    /// Agent failures that no fault caused.
    package var incidents: [String] = []
    /// Metrics that only live runs have. The report lists them last.
    package var measurements: [SimulationReport.Metric] = []

    package init(scenario: Scenario, seed: UInt64, faults: FaultPlan, zero: Instant) {
        self.scenario = scenario
        self.seed = seed
        self.faults = faults
        self.zero = zero
    }

    /// One process of an agent.
    package struct AgentProcess: Sendable {
        package var node: Int
        /// Counts the processes of that agent from 1.
        package var number: Int
        package var log: Log
        /// Nil: it ran until the run was over.
        package var ended: Instant?

        package init(node: Int, number: Int, log: Log, ended: Instant?) {
            self.node = node
            self.number = number
            self.log = log
            self.ended = ended
        }
    }

    /// Where the event log of a process is.
    package enum Log: Sendable {
        case file(String)
        case bytes([UInt8])
    }

    /// A period in which an agent was paused.
    package struct Pause: Sendable {
        package var node: Int
        package var from: Instant
        /// Nil: to the end of the run, or of the process.
        package var to: Instant?

        package init(node: Int, from: Instant, to: Instant?) {
            self.node = node
            self.from = from
            self.to = to
        }
    }

    /// A successful request about a node, from when it was sent until its response.
    package struct Request: Sendable {
        package var node: Int
        package var time: ClosedRange<Instant>

        package init(node: Int, time: ClosedRange<Instant>) { (self.node, self.time) = (node, time) }
    }

    /// What became of the requests of clients and operators.
    package struct Commands: Sendable {
        /// Writes whose responses name no version. Whatever their nodes committed meanwhile counts as acknowledged.
        package var writes: [Request] = []
        package var removals: [Request] = []
        /// Why none of the requests of a firing succeeded, by its index in the fault plan.
        package var failures: [Int: String] = [:]
        /// The requests of `ddl` faults that have ended. The failure is nil for one that succeeded.
        package var migrations: [(firing: Int, request: Request, failure: SQLFailure?)] = []

        package init() {}
    }

    /// What became of the commands about the cluster's CA.
    package struct Trust: Sendable {
        package var joins: [Request] = []
        package var refusedJoins = 0
        /// The joins that succeeded or were refused before their fault ended.
        package var finishedJoins: [(firing: Int, node: Int, time: Instant)] = []
        package var rotations = 0

        package init() {}

        /// They have the same names as in a simulation.
        package var metrics: [SimulationReport.Metric] {
            [("host.rotations", rotations), ("host.joins", joins.count), ("host.refused_joins", refusedJoins)].map {
                SimulationReport.Metric(name: $0, value: Double($1))
            }
        }
    }

    /// What one client of a `subscribe` workload saw.
    package struct Subscription: Sendable {
        package var changes = 0
        /// How often a fault stopped it from reading.
        package var interruptions = 0
        /// How often it could not resume, and received all rows again.
        package var restarts = 0
        /// True if its rows were equal to the query's result at the end.
        package var isCompared = false
        package var problem: String?

        package init() {}
    }

    package struct Acknowledged: Sendable {
        package var node: Int
        package var actor: ActorID
        package var version: UInt64
        /// The rows that the transaction changed.
        package var rows: [RowWrite]

        package init(node: Int, actor: ActorID, version: UInt64, rows: [RowWrite]) {
            self.node = node
            self.actor = actor
            self.version = version
            self.rows = rows
        }
    }

    /// The tables of the scenario as one agent has them.
    package enum Tables: Sendable {
        /// For each table its rows in the order of the keys: the key columns, then the others.
        case rows([[[Value]]])
        case unreadable(String)

        /// A digest of the rows, or nil if they could not be read.
        var digest: Fingerprint? {
            guard case .rows(let tables) = self else { return nil }
            var hasher = Fingerprint.Hasher()
            for rows in tables {
                hasher.combine(UInt64(rows.count))
                for value in rows.joined() { hasher.combine(value) }
            }
            return hasher.finish()
        }
    }

    /// What the relay counted.
    package struct Network: Sendable {
        package var delivered: UInt64 = 0
        package var deliveredBytes: UInt64 = 0
        package var lost: UInt64 = 0
        package var doubled: UInt64 = 0
        package var queueFull: UInt64 = 0
        package var cut: UInt64 = 0
        package var corrupted: UInt64 = 0
        package var unroutable: UInt64 = 0
        /// Since the scenario began; nil when none was lost to a rate of loss.
        package var firstLoss: Instant?

        package init() {}
    }
}
