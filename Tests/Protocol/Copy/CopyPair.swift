@testable import PatinaProtocol

/// A sync machine that lacks a million versions, one that has them, and stores that do what the test says.
final class CopyPair {
    let taker: SyncHarness
    let giver: SyncHarness
    /// The copy: 40 pieces and a bit, made in two steps.
    let content = (0..<41_000).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 8) }
    var facts = CopyFacts(shape: 5, room: 1 << 30)
    var takerFacts = CopyFacts(shape: 5, room: 1 << 30)
    var chunkBytes = 3_000
    /// Answers in place of the store; nil: as a sound one.
    var interfere: (CopyTask) -> CopyResult? = { _ in nil }
    /// Once so many bytes are written, the session is lost at both ends.
    var cutAt: Int?

    private(set) var written: [UInt8] = []
    private(set) var tasks: [CopyTask] = []
    private(set) var news: [CopyNews] = []
    private(set) var notices: [Notice] = []
    private(set) var chunks = 0
    /// Requests for versions since a copy was last spoken of.
    private(set) var laterRequests = 0
    private var work = Queue<(isOfTaker: Bool, output: Sync.Output)>()

    init(members: Int = 2, features: MemberFeatures = .copies, giverBytes: Int = 4_096) {
        var ledger = VersionLedger()
        ledger.apply(.completed(Sample.actor(1), versions: 1...1_000_000))
        func machine(_ ledger: VersionLedger, _ copyBytes: Int) -> SyncHarness {
            let harness = SyncHarness(members: members, ledger: ledger) {
                $0.attributes = MemberAttributes(features: .copies)
                $0.sync.copyBytes = copyBytes
            }
            harness.context.traits[0].features = features
            return harness
        }
        (taker, giver) = (machine(VersionLedger(), 4_096), machine(ledger, giverBytes))
        (facts.databaseBytes, facts.wantedCells, facts.allCells) = (50_000, 90, 100)
    }

    /// Lets a session be opened, and everything happen that follows. Returns with whom.
    @discardableResult
    func talk() -> Address? {
        taker.handle(.digestHeard(giver.context.ledger.fingerprint, from: Sample.actor(1)))
        taker.advance(.seconds(1))
        guard taker.openSession() != nil else { return nil }
        let address = taker.opened.last?.to
        giver.now = taker.now
        collect(isOfTaker: true)
        settle()
        return address
    }

    /// Lets time pass, and a round at the giver, or at the taker without anybody to answer it.
    func pass(_ duration: Duration, atTaker: Bool) {
        taker.advance(duration)
        giver.now = taker.now
        let harness = atTaker ? taker : giver
        harness.handle(.deadlinePassed(.period))
        harness.outputs.removeAll { if case .openSession = $0 { true } else if case .write = $0 { true } else { false } }
        collect(isOfTaker: atTaker)
        settle()
    }

    private func collect(isOfTaker: Bool) {
        let harness = isOfTaker ? taker : giver
        harness.askOn()
        for output in harness.outputs { work.append((isOfTaker, output)) }
    }

    private func tell(_ event: Sync.Event, toTaker: Bool) {
        (toTaker ? taker : giver).handle(event)
        collect(isOfTaker: toTaker)
    }

    private func settle() {
        func other(_ id: SessionID) -> SessionID { SessionID(id.initiator == .node ? .peer : .node, id.number) }
        while let (isOfTaker, output) = work.popFirst() {
            switch output {
            case .openSession(let id, _): tell(.sessionOpened(other(id), from: Sample.address(0)), toTaker: false)
            case .write(let id, let bytes): tell(.sessionReceived(other(id), bytes: bytes), toTaker: !isOfTaker)
            case .finish(let id): tell(.sessionFinished(other(id)), toTaker: !isOfTaker)
            case .reset(let id): tell(.sessionLost(other(id)), toTaker: !isOfTaker)
            case .read(let request, let id):
                laterRequests += 1
                let chunk = Sample.chunk(1, request.wants[0].versions.upperBound, body: Array(repeating: 1, count: chunkBytes))
                tell(.read(.read(chunks: [chunk], empties: [], remaining: []), for: id), toTaker: false)
            case .copy(let task, let purpose):
                tasks.append(task)
                tell(.copyAnswered(interfere(task) ?? answer(task), purpose), toTaker: isOfTaker)
                guard let cutAt, written.count >= cutAt, case .write(let id, _) = purpose else { continue }
                self.cutAt = nil
                tell(.sessionLost(id), toTaker: true)
                tell(.sessionLost(other(id)), toTaker: false)
            case .copyNews(let item):
                news.append(item)
                laterRequests = 0
            case .notify(let notice): notices.append(notice)
            case .arrived: chunks += 1
            case .audit, .arrivedTogether, .schedule, .measure: break
            }
        }
    }

    private func answer(_ task: CopyTask) -> CopyResult {
        switch task {
        case .assess: return .facts(takerFacts)
        case .write(let offset, let bytes):
            if offset == 0 { written = [] }
            guard Int(offset) == written.count else { return .refused("a hole") }
            written += bytes
            return .done
        case .install: return written == content ? .installed([]) : .refused("other bytes")
        case .estimate: return .facts(facts)
        case .make(let isFirst): return .made(bytes: UInt64(isFirst ? 10_240 : content.count), isWhole: !isFirst)
        case .read(let offset, let count): return .piece(Array(content[Int(offset)..<Int(offset) + count]))
        case .dropTaken, .dropMade: return .done
        }
    }
}
