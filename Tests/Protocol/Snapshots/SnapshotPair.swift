@testable import PatinaCore
@testable import PatinaProtocol

/// A sync machine that lacks a million versions, one that has them, and stores that do what the test says.
final class SnapshotPair {
    private(set) var receiver: SyncHarness
    let sender: SyncHarness
    /// The snapshot, which is produced ten pieces at a time.
    let content: [UInt8]
    var facts = SnapshotEstimate(shape: 5, freeSpace: 1 << 30)
    var receiverEstimate = SnapshotEstimate(shape: 5, freeSpace: 1 << 30)
    var chunkBytes = 3_000
    var isLogLong = false
    /// Answers in place of the store; nil: as a sound one.
    var interfere: (SnapshotTask) -> SnapshotResult? = { _ in nil }
    /// Once so many bytes are written, the session is lost at both ends.
    var cutAt: Int?

    private(set) var written: [UInt8] = []
    /// The bytes that the sender's store has, and the most that it has had at a time since it first forgot some.
    private(set) var held = 0..<0
    private(set) var mostHeld = 0
    private(set) var tasks: [SnapshotTask] = []
    private(set) var notifications: [SnapshotNotification] = []
    private(set) var notices: [Notice] = []
    private(set) var chunks = 0
    /// Requests for versions since the last snapshot frame.
    private(set) var laterRequests = 0
    private var work = Queue<(isForReceiver: Bool, output: Sync.Output)>()
    private let newReceiver: () -> SyncHarness

    init(members: Int = 2, features: MemberFeatures = .snapshots, senderBytes: Int = 4_096, copyBytes: Int = 41_000) {
        content = (0..<copyBytes).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 8) }
        var ledger = VersionLedger()
        ledger.apply(.completed(Sample.actor(1), versions: 1...1_000_000))
        func machine(_ ledger: VersionLedger, _ copyBytes: Int) -> SyncHarness {
            let harness = SyncHarness(members: members, ledger: ledger) {
                $0.attributes = MemberAttributes(features: .snapshots)
                $0.sync.copyBytes = copyBytes
            }
            harness.context.traits[0].features = features
            return harness
        }
        newReceiver = { machine(VersionLedger(), 4_096) }
        (receiver, sender) = (newReceiver(), machine(ledger, senderBytes))
        (facts.databaseBytes, facts.wantedCells, facts.allCells) = (50_000, 90, 100)
    }

    /// Lets a session open and run to its end. Returns the peer.
    @discardableResult
    func talk() -> Address? {
        receiver.handle(.digestHeard(sender.context.ledger.fingerprint, from: Sample.actor(1)))
        receiver.advance(.seconds(1))
        guard receiver.openSession() != nil else { return nil }
        let address = receiver.opened.last?.to
        sender.now = receiver.now
        collect(isForReceiver: true)
        settle()
        return address
    }

    /// Advances time and runs a round at the sender, or at the receiver with no peer to respond.
    func pass(_ duration: Duration, atReceiver: Bool) {
        receiver.advance(duration)
        sender.now = receiver.now
        let harness = atReceiver ? receiver : sender
        harness.handle(.deadlinePassed(.period))
        harness.outputs.removeAll { if case .openSession = $0 { true } else if case .write = $0 { true } else { false } }
        collect(isForReceiver: atReceiver)
        settle()
    }

    /// The receiver begins again at the same address, with nothing.
    func restartReceiver() {
        let now = receiver.now
        receiver = newReceiver()
        receiver.now = now
    }

    /// Another node asks the sender for a snapshot, and thanks for no piece. Returns the answer.
    func askAsAnother(_ number: UInt64, resuming part: (snapshot: UInt64, offset: UInt64) = (0, 0)) throws -> SnapshotFrame? {
        let id = SessionID(.peer, 1_000 + number)
        sender.handle(.sessionOpened(id, from: Sample.address(3)))
        sender.receive(id, .greeting(.init(actor: Sample.actor(3), fingerprint: .zero, buckets: [0])), isFirst: true)
        sender.receive(
            id,
            .snapshot(.ask(.init(shape: 5, freeSpace: 1 << 30, pieceBytes: 1_024, snapshot: part.snapshot, offset: part.offset, wants: [])))
        )
        if sender.outputs.contains(where: { if case .snapshot = $0 { true } else { false } }) {
            sender.handle(.snapshotAnswered(.facts(facts), .estimate(id)))
        }
        guard case .snapshot(let answer)? = try sender.written(isFirst: false).first else { return nil }
        collect(isForReceiver: false)
        settle()
        return answer
    }

    private func collect(isForReceiver: Bool) {
        let harness = isForReceiver ? receiver : sender
        harness.sendRequests()
        for output in harness.outputs { work.append((isForReceiver, output)) }
    }

    private func tell(_ event: Sync.Event, toReceiver: Bool) {
        (toReceiver ? receiver : sender).handle(event)
        collect(isForReceiver: toReceiver)
    }

    private func settle() {
        func other(_ id: SessionID) -> SessionID { SessionID(id.initiator == .node ? .peer : .node, id.number) }
        while let (isForReceiver, output) = work.popFirst() {
            switch output {
            case .openSession(let id, _): tell(.sessionOpened(other(id), from: Sample.address(0)), toReceiver: false)
            case .write(let id, let bytes): tell(.sessionReceived(other(id), bytes: bytes), toReceiver: !isForReceiver)
            case .finish(let id): tell(.sessionFinished(other(id)), toReceiver: !isForReceiver)
            case .reset(let id): tell(.sessionLost(other(id)), toReceiver: !isForReceiver)
            case .read(let request, let id):
                laterRequests += 1
                let chunk = Sample.chunk(1, request.wants[0].versions.upperBound, body: Array(repeating: 1, count: chunkBytes))
                tell(.read(.read(chunks: [chunk], empties: [], remaining: []), for: id), toReceiver: false)
            case .snapshot(let task, let purpose):
                tasks.append(task)
                tell(.snapshotAnswered(interfere(task) ?? answer(task), purpose), toReceiver: isForReceiver)
                guard let cutAt, written.count >= cutAt, case .write(let id, _) = purpose else { continue }
                self.cutAt = nil
                tell(.sessionLost(id), toReceiver: true)
                tell(.sessionLost(other(id)), toReceiver: false)
            case .snapshotNotification(let item):
                notifications.append(item)
                laterRequests = 0
            case .notify(let notice): notices.append(notice)
            case .arrived: chunks += 1
            case .audit, .examine, .arrivedTogether, .schedule, .measure: break
            }
        }
    }

    private func answer(_ task: SnapshotTask) -> SnapshotResult {
        switch task {
        case .assess: return .facts(receiverEstimate)
        case .write(let offset, let bytes):
            if offset == 0 { written = [] }
            guard Int(offset) == written.count else { return .refused("a hole") }
            written += bytes
            return .done
        case .install: return written == content ? .installed([]) : .refused("other bytes")
        case .estimate: return .facts(facts)
        case .make(let isFirst):
            if isFirst { held = 0..<0 }
            held = held.lowerBound..<min(held.upperBound + 10_240, content.count)
            if held.lowerBound > 0 { mostHeld = max(mostHeld, held.count) }
            return .made(bytes: UInt64(held.upperBound), isWhole: held.upperBound == content.count, isUrgent: isLogLong)
        case .read(let offset, let count, let kept):
            held = max(held.lowerBound, Int(kept))..<held.upperBound
            return held.contains(Int(offset)) ? .piece(Array(content[Int(offset)..<Int(offset) + count])) : .refused("it is not there")
        case .dropTaken, .dropMade: return .done
        }
    }
}
