import PatinaProtocol
import PatinaSimDisk
import PatinaSimScenario

/// Replays a node's event log (`Sources/Protocol/event-log.md`) through `Node`, and compares the effects of each event with the recorded
/// ones.
///
/// Replay continues after a difference for as long as possible. The node's state has then diverged, so more differences follow until an
/// event is impossible for it.
public struct NodeReplay {
    /// One event, with its recorded and replayed effects.
    public struct Step: Sendable {
        /// Counts from 1.
        public var number: UInt64
        /// The time that was passed to the node.
        public var now: Instant
        public var event: Event
        public var recorded: RecordedEffects
        public var replayed: [Effect]
        /// True when the two are the same, in the same order.
        public var isEqual: Bool
    }

    /// How a log ends. Known once `next()` has returned nil.
    public enum Ending: Hashable, Sendable {
        /// The writer closed the log.
        case finished(EventLogRecord.End)
        /// The log ends after a complete record: the process was killed or is still running.
        case open
        /// The log ends `bytes` bytes into the record at this offset: the process was killed or the file was truncated.
        case cut(at: Int, bytes: Int)
    }

    public let header: EventLogHeader
    /// The node as it is after the last step.
    public private(set) var node: Node
    /// Nil until the log was read to its end.
    public private(set) var ending: Ending?
    /// Steps so far, and effects that were recorded in them.
    public private(set) var steps: UInt64 = 0
    public private(set) var effectCount: UInt64 = 0

    private var records: LoggedRecords
    private var contract: EngineContract
    private var effects = Effects()

    /// Replays a log in memory.
    public init(_ bytes: [UInt8]) throws(NodeReplayError) { try self.init(records: LoggedRecords(.bytes(bytes))) }

    /// Replays the log in a file, which is read piece by piece.
    public init(file: String) throws(NodeReplayError) {
        let pieces: FilePieces
        do throws(FileAccess.Failure) {
            pieces = try FilePieces(file)
        } catch {
            throw .unreadable(error.reason)
        }
        try self.init(records: LoggedRecords(.file(pieces)))
    }

    private init(records source: consuming LoggedRecords) throws(NodeReplayError) {
        var records = source
        guard case .header(let header)? = try records.next() else { throw .noHeader }
        self.header = header
        self.records = records
        node = Node(configuration: header.configuration, ledger: header.ledger, members: header.members)
        node.recall(absentVersions: header.absentVersions)
        contract = EngineContract(own: header.configuration.actor)
    }

    /// Bytes of the log that were read so far.
    public var bytes: Int { records.consumed }

    /// Handles the next event; nil at the end of the log.
    public mutating func next() throws(NodeReplayError) -> Step? {
        guard ending == nil else { return nil }
        switch try records.next() {
        case nil:
            ending = records.unread == 0 ? .open : .cut(at: records.consumed, bytes: records.unread)
            return nil
        case .end(let end):
            ending = .finished(end)
            // The reader rejects any record after the end.
            _ = try records.next()
            return nil
        case .header: preconditionFailure("the reader accepts only one header")
        case .step(let step):
            steps += 1
            if let reason = contract.violation(to: step.event) { throw .impossible(step: steps, event: step.event, reason: reason) }
            node.handle(step.event, now: step.now, into: &effects)
            var replayed: [Effect] = []
            replayed.reserveCapacity(effects.items.count)
            effects.drain { replayed.append($0) }
            contract.note(replayed)
            effectCount += UInt64(step.effects.count)
            return Step(
                number: steps, now: step.now, event: step.event, recorded: step.effects, replayed: replayed,
                isEqual: step.effects.matches(replayed, now: step.now))
        }
    }
}

/// Why an event log cannot be replayed, or cannot be replayed further.
public enum NodeReplayError: Error, Sendable, CustomStringConvertible {
    case unreadable(String)
    /// The log ends before the first event: the process was killed while it started.
    case noHeader
    case log(EventLogError)
    /// The event is impossible for the replayed node, because its effects have diverged from the recorded ones.
    case impossible(step: UInt64, event: Event, reason: String)

    public var description: String {
        switch self {
        case .unreadable(let reason): "cannot read the event log: \(reason)"
        case .noHeader: "the event log ends within its header: nothing was recorded"
        case .log(let error): "\(error)"
        case .impossible(let step, _, let reason): "event \(step) is impossible for the replayed node: \(reason)"
        }
    }
}

/// Checks the guarantees about the order of events that the simulator and the runtime give a node. A log from a different node may violate
/// them, which would make the node trap.
private struct EngineContract {
    private enum Kind {
        case apply
        case read
        case saveMembers
    }

    let own: ActorID
    /// The pending store operations. There are only a few.
    private var out: [(token: StoreToken, kind: Kind)] = []

    init(own: ActorID) { self.own = own }

    mutating func note(_ effects: [Effect]) {
        for case .store(let operation, let token) in effects {
            switch operation {
            case .apply: out.append((token, .apply))
            case .read: out.append((token, .read))
            case .saveMembers: out.append((token, .saveMembers))
            }
        }
    }

    mutating func violation(to event: Event) -> String? {
        switch event {
        case .stored(let token, let result):
            guard let index = out.firstIndex(where: { $0.token == token }) else {
                return "the store completes operation \(token.number), which is not pending"
            }
            switch (out.remove(at: index).kind, result) {
            case (.apply, .applied), (.read, .read), (.saveMembers, .savedMembers), (_, .failed): return nil
            default: return "the store completes operation \(token.number) with the result of a different kind of operation"
            }
        case .transactionCommitted(let chunks):
            guard let first = chunks.first?.id else { return nil }
            let isOwn = chunks.allSatisfy { $0.id.actor == own && $0.id.version == first.version }
            return isOwn ? nil : "a local transaction must be one version of the node's own actor"
        default: return nil
        }
    }
}
