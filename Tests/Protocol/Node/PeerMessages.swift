@testable import PatinaCore
@testable import PatinaProtocol

/// A cluster with a peer that sends valid but extreme messages: identities, counters and ranges at their limits, unsolicited responses,
/// everything out of order.
struct PeerMessages {
    /// Of a cluster that one run builds.
    static let mostNodes = 5
    /// Messages and waits of one run, however many bytes there are.
    private static let mostSteps = 64

    private var choices: Choices
    private let cluster: TestCluster
    private let count: Int
    /// Sessions that nodes have opened to the peer, and who it was.
    private let opened = Opened()

    private final class Opened {
        var sessions: [(node: Int, id: SessionID)] = []
    }

    /// Builds a cluster and plays everything that the bytes say. After each event the invariants of the node that got it are checked.
    static func run(_ bytes: [UInt8]) {
        var messages = PeerMessages(Choices(bytes))
        var steps = 0
        while !messages.choices.isAtEnd, steps < mostSteps {
            messages.step()
            steps += 1
        }
        messages.cluster.run(for: .seconds(2))
        for member in messages.cluster.members { member.node.checkThoroughly() }
    }

    private init(_ choices: Choices) {
        self.choices = choices
        count = 1 + self.choices.below(Self.mostNodes)
        cluster = TestCluster(count) { $0.attributes = MemberAttributes(features: [.healthReports, .chunkParts]) }
        cluster.keepsMeasurements = false
        let (opened, count) = (opened, count)
        cluster.filter = { node, effect in
            // The peer has the address behind the last node's.
            guard case .openSession(let id, Sample.address(count)) = effect else { return true }
            opened.sessions.append((node, id))
            return false
        }
        cluster.run(for: .milliseconds(Int64(self.choices.below(3)) * 100))
    }

    private mutating func step() {
        let target = choices.below(count)
        switch choices.below(9) {
        case 1 where choices.one(in: 2): cluster.handle(conditions(), at: target)
        case 0, 1: cluster.handle(.datagramReceived(from: address(), bytes: envelope(.membership).wrap(membership())), at: target)
        case 2: cluster.handle(.messageReceived(from: address(), bytes: envelope(.membership).wrap(membership())), at: target)
        case 3, 4: cluster.handle(.messageReceived(from: address(), bytes: broadcast()), at: target)
        case 5: ask(target)
        case 6: answer()
        case 7:
            // Behind the last number there is none that the store could take.
            guard cluster.members[target].store.head(of: Sample.actor(target)) < .max else { return }
            cluster.transact(target, chunks: 1 + UInt64(choices.below(3)))
        default: cluster.run(for: .milliseconds(Int64(choices.below(256)) * 4))
        }
    }

    // MARK: Parts of messages

    private mutating func envelope(_ kind: MessageKind) -> Envelope { Envelope(cluster: choices.one(in: 32) ? 8 : 7, kind: kind) }

    /// The members, the peer, and a few unknown actors.
    private mutating func actor() -> ActorID { Sample.actor(choices.below(count + 4)) }
    private mutating func address() -> Address {
        choices.one(in: 16) ? Address(high: choices.word(), low: choices.word(), port: 0) : Sample.address(choices.below(count + 4))
    }
    private mutating func record() -> MemberRecord {
        let number = choices.below(count + 4)
        return MemberRecord(
            actor: Sample.actor(number), address: choices.one(in: 4) ? address() : Sample.address(number), generation: choices.counter())
    }
    private mutating func fingerprint() -> Fingerprint {
        let (node, isEqual) = (choices.below(count), choices.one(in: 2))
        return isEqual ? cluster.members[node].node.digest : Fingerprint(high: choices.counter(), low: choices.counter())
    }
    private mutating func id() -> ChunkID {
        let (actor, version, first) = (actor(), max(1, choices.counter()), choices.counter())
        let last = first.addingReportingOverflow(choices.counter()).partialValue
        let sequences = min(first, last)...max(first, last)
        let end = choices.one(in: 2) ? .max : sequences.upperBound
        return ChunkID(actor: actor, version: version, sequences: sequences, lastSequence: end) ?? Sample.id(1, 1)
    }
    private mutating func chunk() -> Chunk {
        Chunk(
            id: id(), timestamp: HybridTimestamp(ntp64: choices.counter()), body: choices.text(upTo: 20),
            ties: ChunkTies(rawValue: UInt8(choices.below(3))) ?? .none)
    }
    private mutating func versions() -> ClosedRange<UInt64> {
        let (left, right) = (max(1, choices.counter()), max(1, choices.counter()))
        return min(left, right)...max(left, right)
    }
    private mutating func intervals(below limit: UInt64 = .max) -> IntervalSet {
        var set = IntervalSet()
        for _ in 0..<choices.below(4) {
            let range = versions()
            if range.upperBound < limit { set.insert(range) }
        }
        return set
    }
    private mutating func attributes() -> ArraySlice<UInt8> { choices.text(upTo: 12)[...] }

    // MARK: Messages

    private mutating func membership() -> [UInt8] {
        let body: MembershipPacket.Body =
            switch choices.below(9) {
            case 0: .gossip
            case 1: .ping(sequence: choices.counter(), target: actor(), digest: fingerprint())
            case 2: .acknowledgement(sequence: choices.counter(), subject: actor(), digest: fingerprint())
            case 3:
                .pingRequest(
                    sequence: choices.counter(), target: actor(), address: address(),
                    timeout: .milliseconds(Int64(clamping: choices.counter() / 1_000_000)))
            case 4: .negativeAcknowledgement(sequence: choices.counter())
            case 5: .announce
            case 6: .compare(fingerprint(), attributes: choices.one(in: 2) ? fingerprint() : nil)
            case 7: .list(wantsAnswer: choices.one(in: 2), attributes: choices.one(in: 2) ? fingerprint() : nil)
            default: .unknown(200)
            }
        var packet = MembershipPacket(sender: record(), incarnation: choices.counter(), attributes: attributes(), body: body)
        for _ in 0..<choices.below(5) {
            let state = Member.State(rawValue: UInt8(choices.below(5))) ?? .alive
            var marks = SuspicionMarks()
            if state == .suspect { for _ in 0..<choices.below(5) { marks.append(UInt32(truncatingIfNeeded: choices.counter())) } }
            packet.claims.append(
                MemberClaim(record: record(), incarnation: choices.counter(), state: state, marks: marks, attributes: attributes()))
        }
        return packet.encoded
    }

    private mutating func broadcast() -> [UInt8] {
        var writer = envelope(.broadcast).writer()
        for _ in 0...choices.below(4) {
            switch choices.below(6) {
            case 0, 1:
                var encoded = ByteWriter()
                encoded.write(chunk())
                writer.write(choices.one(in: 2) ? .grafted : .eager, hops: choices.counter(), chunk: encoded.bytes[...])
            case 2, 3:
                let actor = actor()
                let ids = (0...choices.below(4)).map { _ in
                    let id = id()
                    return ChunkID(actor: actor, version: id.version, sequences: id.sequences, lastSequence: id.lastSequence) ?? id
                }
                writer.write(choices.one(in: 2) ? .graft : .announcement, ChunkList(sender: address(), ids: ids[...]))
            default:
                let holder = choices.one(in: 2) ? actor() : nil
                let list = VersionList(address: address(), actor: actor(), versions: (0..<choices.below(5)).map { _ in choices.counter() })
                writer.write(holder == nil ? .question : choices.one(in: 3) ? .indirectQuestion : .confirmation, by: holder, list)
            }
        }
        return writer.bytes
    }

    /// A message about conditions, or what the engine says of them.
    private mutating func conditions() -> Event {
        var condition = NodeHealth()
        (condition.missingVersions, condition.freeBytes) = (choices.counter(), choices.counter())
        condition.problems = [.init(kind: "disk", text: String(decoding: choices.text(upTo: 8), as: UTF8.self), since: choices.counter())]
        let words = EncodedHealthReport(condition, of: Member(record: record(), incarnation: 0, state: .alive))
        let items = (0..<choices.below(4)).map { _ in
            HealthUpdate(
                actor: actor(), stamp: HealthStamp(generation: choices.counter(), serial: choices.counter()), age: duration(),
                state: Member.State(rawValue: UInt8(choices.below(4))) ?? .alive, goneFor: duration(), report: words)
        }
        let body: HealthMessage.Body
        switch choices.below(9) {
        case 0: return Event(.command(.report(condition)))
        case 1: return Event(.command(.requestLags))
        case 2: body = .updates(items)
        case 3: body = .sums((0..<(1 << choices.below(4))).map { _ in UInt32(truncatingIfNeeded: choices.counter()) })
        case 4:
            body = .stamps(bits: choices.below(10), buckets: choices.text(upTo: 2), items.map { .init(actor: $0.actor, stamp: $0.stamp) })
        case 5: body = .wants(items.map(\.actor))
        case 6: body = .repairs(items)
        case 7: body = .lagQuestion
        default: body = .lags([ArrivalLag(.host(actor()), median: duration(), percentile99: duration())])
        }
        return .messageReceived(from: address(), bytes: HealthMessage(from: actor(), at: address(), body).bytes(cluster: 7))
    }

    private mutating func duration() -> Duration { .nanoseconds(Int64(clamping: choices.counter())) }

    // MARK: Sessions

    /// As a client: a session with a greeting or without, requests, and an end of some kind.
    private mutating func ask(_ target: Int) {
        let session = SessionID(.peer, cluster.members[target].nextPeerSession)
        cluster.members[target].nextPeerSession += 1
        cluster.handle(.sessionOpened(session, from: address()), at: target)
        var writer = envelope(.sync).writer()
        if !choices.one(in: 4) {
            let buckets = (0..<(1 << choices.below(4))).map { _ in choices.counter() }
            let sample = choices.one(in: 2) ? BucketSample.coarse(of: ledger()) : nil
            SyncFrame.greeting(.init(actor: actor(), fingerprint: fingerprint(), buckets: buckets, sample: sample)).write(to: &writer)
        }
        for _ in 0..<choices.below(4) { frame().write(to: &writer) }
        send(writer.bytes, of: session, to: target)
    }

    /// As a server, to a node that has opened a session.
    private mutating func answer() {
        guard !opened.sessions.isEmpty else { return }
        let (node, session) = opened.sessions[choices.below(min(256, opened.sessions.count))]
        var writer = choices.one(in: 2) ? ByteWriter() : envelope(.sync).writer()
        for _ in 0..<choices.below(5) { frame().write(to: &writer) }
        send(writer.bytes, of: session, to: node)
    }

    private mutating func send(_ bytes: [UInt8], of session: SessionID, to node: Int) {
        let middle = choices.below(256) % max(1, bytes.count)
        cluster.handle(.sessionReceived(session, bytes: Array(bytes[..<middle])), at: node)
        cluster.handle(.sessionReceived(session, bytes: Array(bytes[middle...])), at: node)
        switch choices.below(4) {
        case 0: cluster.handle(.sessionFinished(session), at: node)
        case 1: cluster.handle(.sessionLost(session), at: node)
        default: break
        }
    }

    private mutating func frame() -> SyncFrame {
        switch choices.below(14) {
        case 0: .equal
        case 1: .refusal(.init(reason: choices.one(in: 2) ? .busy : .storeFailed, retryAfter: .milliseconds(Int64(choices.below(256)))))
        case 2: .state(state())
        case 3: request()
        case 4, 5: .chunk(chunk())
        case 6: .empties((0..<choices.below(4)).map { _ in EmptyVersions(actor: actor(), versions: versions()) })
        case 7: .end(remaining: wants(), updates: choices.one(in: 2) ? state() : nil)
        case 8: .sample(.fine(of: ledger()), actors: Int(min(choices.counter(), UInt64(Int32.max))))
        case 9: choices.below(8) == 0 ? .wider : .sketch(Sketch(of: ledger(), width: 1 + choices.below(8)), canWiden: choices.below(2) == 0)
        case 10: .keepAlive
        case 11:
            .resumingRequest(ReadRequest(wants: wants(), byteLimit: choices.below(256)), [ResumePoint(digest: fingerprint(), offset: 1)])
        case 12: part()
        default: .rows(AuditAnswer())
        }
    }

    private mutating func part() -> SyncFrame {
        var chunk = chunk()
        let (digest, size) = (ChunkPart.digest(of: chunk.body), chunk.body.count)
        let offset = choices.below(size + 1)
        chunk.body = Array(chunk.body.dropFirst(offset).prefix(choices.below(size + 1)))
        return .part(ChunkPart(chunk: chunk, digest: digest, size: size, offset: offset))
    }

    private mutating func ledger() -> VersionLedger {
        var ledger = VersionLedger()
        for _ in 0..<choices.below(4) { ledger.apply(.completed(actor(), versions: versions())) }
        return ledger
    }

    private mutating func state() -> SyncFrame.StateFrame {
        var actors: [ActorState] = []
        for number in 0..<(count + 4) where choices.one(in: 2) {
            var entry = ActorState(actor: Sample.actor(number), head: max(1, choices.counter()))
            entry.gaps = intervals(below: entry.head)
            if choices.one(in: 3) {
                let last = choices.counter()
                entry.partials = [PartialState(version: entry.head, lastSequence: last, missing: intervals(below: last))]
            }
            actors.append(entry)
        }
        return .init(fingerprint: fingerprint(), isLast: choices.one(in: 2), state: PeerState(actors: actors))
    }

    private mutating func wants() -> [ReadRequest.Want] {
        (0..<choices.below(4)).map { _ in
            let sequences = intervals()
            guard !sequences.isEmpty else { return .versions(actor(), versions()) }
            return .sequences(actor(), version: max(1, choices.counter()), sequences)
        }
    }

    private mutating func request() -> SyncFrame {
        let request = ReadRequest(wants: wants(), byteLimit: Int(clamping: choices.counter()))
        if choices.one(in: 4) {
            var question = AuditQuestion(table: "t", shape: choices.counter())
            question.ranges = (0..<choices.below(3)).map { _ in
                AuditRange(
                    after: choices.text(upTo: 4), through: choices.one(in: 2) ? choices.text(upTo: 4) : nil, digest: choices.counter())
            }
            return .examine(question)
        }
        return .request(request)
    }
}
