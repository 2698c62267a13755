import PatinaProtocol

/// Replays the event log of one agent process, step by step.
///
/// The replayed node handles a step as soon as it is read, before that step is due among the steps of other agents. `ledger` and `members`
/// therefore keep their values from before the step; all other properties are one event ahead.
final class RecordedProcess {
    let node: Int
    let number: Int
    let actor: ActorID
    let ended: Instant?
    private var replay: NodeReplay
    /// The step whose turn comes next; nil at the end of the log.
    private(set) var next: NodeReplay.Step?
    /// What the node knew before `next`.
    private(set) var ledger: VersionLedger
    /// The node's members before `next`.
    private(set) var members: [Member]
    /// The number of steps whose effects differ from the recorded ones, and a description of the first.
    private(set) var differences: UInt64 = 0
    private(set) var firstDifference: String?
    /// Why the log could not be read further; nil when it could.
    private(set) var failure: String?

    /// - Throws: if the log has no header.
    init(_ process: LiveEvidence.AgentProcess) throws(NodeReplayError) {
        node = process.node
        number = process.number
        ended = process.ended
        replay =
            switch process.log {
            case .file(let path): try NodeReplay(file: path)
            case .bytes(let bytes): try NodeReplay(bytes)
            }
        actor = replay.header.configuration.actor
        ledger = replay.header.ledger
        members = []
        advance()
    }

    var steps: UInt64 { replay.steps }
    var start: Instant { replay.header.start }
    /// The advertised address.
    var address: Address { replay.header.configuration.address }
    var generation: UInt64 { replay.header.configuration.generation }
    var limits: Limits { replay.header.configuration.limits }
    var status: NodeStatus { replay.node.status }
    var unstoredBytes: Int { replay.node.unstoredBytes }
    /// The node's own attributes.
    var attributes: MemberAttributes { replay.node.configuration.attributes }

    /// Moves on to the step after `next`.
    func advance() {
        ledger = replay.node.ledger
        members = replay.node.members
        guard failure == nil else {
            next = nil
            return
        }
        do throws(NodeReplayError) {
            next = try replay.next()
        } catch {
            failure = "\(error)"
            next = nil
        }
        if case .finished(let end) = replay.ending, end != .shutdown { failure = "the recording ends because \(end.words)" }
        if let step = next, !step.isEqual {
            differences += 1
            if firstDifference == nil { firstDifference = "event \(step.number), \(step.event)" }
        }
    }
}
