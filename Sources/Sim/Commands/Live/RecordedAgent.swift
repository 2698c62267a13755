import PatinaProtocol
import PatinaSimEngine

/// The state of one agent across all of its processes, reconstructed from the event logs of a live run.
package final class RecordedAgent: ObservedNode {
    package let index: Int
    var process: RecordedProcess? { didSet { if let process { (lastProcess, lastActor) = (process.number, process.actor) } } }
    /// The number of its newest process so far.
    private(set) var lastProcess = 0
    private(set) var lastActor: ActorID?
    package var upSince = Instant.zero
    var pausedBy = 0
    package var lastStalled = Instant(nanoseconds: -1)
    /// The actors that this agent has used, in order. There are several if its disk was wiped.
    var actors: [ActorID] = []

    package var isRemoved = false
    /// The actors of removed machines that a new one has replaced.
    var replacedActors: [ActorID] = []
    /// The nanoseconds of the run during which it was serving one of `LiveEvidence.Commands.writes`.
    var writing = IntervalSet()

    init(index: Int) { self.index = index }

    package var isUp: Bool { process != nil }
    package var isStarting = false
    /// When the agent's last process ended.
    var downSince = Instant.zero
    package var processID: Int { process?.number ?? 0 }
    package var identity: ActorID { lastActor ?? actors.first ?? ActorID(high: 0, low: 0) }
    /// The disks of a live run are the machine's own.
    package var hasLostData: Bool { false }
    package var isStalled: Bool { pausedBy > 0 }
    package var generation: UInt64? { process?.generation }
    package var ledger: VersionLedger? { process?.ledger }
    /// A recording has only the node's ledger, not the store's.
    package var believedLedger: VersionLedger? { process?.ledger }
    package var status: NodeStatus? { process?.status }
    package var unstoredBytes: Int { process?.unstoredBytes ?? 0 }
    package var limits: Limits { process?.limits ?? Limits() }
    package var members: [Member] { process?.members ?? [] }
    package var aliveMembers: [MemberRecord] { members.filter(\.state.isPresent).map(\.record) }
    package var ownAttributes: MemberAttributes? { process?.attributes }
}
