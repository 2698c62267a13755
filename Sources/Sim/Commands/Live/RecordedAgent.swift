import PatinaProtocol
import PatinaSimEngine

/// An agent, over all of its processes, as the judge of a live run reconstructs it.
package final class RecordedAgent: ObservedNode {
    package let index: Int
    var process: RecordedLife? { didSet { lastLife = process?.number ?? lastLife } }
    /// The number of its newest process so far.
    private(set) var lastLife = 0
    package var upSince = Instant.zero
    var pausedBy = 0
    package var lastStalled = Instant(nanoseconds: -1)
    /// Who wrote here so far, in order; more than one when the disk was wiped.
    var actors: [ActorID] = []

    init(index: Int) { self.index = index }

    package var isUp: Bool { process != nil }
    package var isStarting = false
    /// When its last process ended.
    var downSince = Instant.zero
    package var processID: Int { process?.number ?? 0 }
    package var identity: ActorID { process?.actor ?? actors.last ?? ActorID(high: 0, low: 0) }
    /// The disks of a live run are the machine's own.
    package var hasLostData: Bool { false }
    package var isStalled: Bool { pausedBy > 0 }
    package var generation: UInt64? { process?.generation }
    package var ledger: VersionLedger? { process?.ledger }
    /// A recording shows one of the two.
    package var believedLedger: VersionLedger? { process?.ledger }
    package var status: NodeStatus? { process?.status }
    package var limits: Limits { process?.limits ?? Limits() }
    package var members: [Member] { process?.members ?? [] }
    package var aliveMembers: [MemberRecord] { members.filter(\.state.isPresent).map(\.record) }
    package var ownAttributes: MemberAttributes? { process?.attributes }
}
