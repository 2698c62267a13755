/// Finds out which members have stored one of this node's versions, and answers the same question for other nodes.
///
/// The question goes to the nearest members first, and to all after a pause. A member that lacks the version keeps the question and answers
/// once its store has it. Questions and answers are records of broadcast messages, so a question sent together with the change is answered
/// after one round trip. A silent member may be unreachable from this node only, so other members are asked to forward the question
/// (`IndirectQuestions`).
///
/// A request for version 0 concerns the node's whole ledger. The members are then polled for their positions. An equal digest counts as an
/// answer too, and is the only one that a release without `MemberFeatures.positions` gives.
struct Confirmations: Sendable {
    enum Bounds {
        /// The maximum number of concurrent requests. A further one completes immediately, without confirmations.
        static let waits = 4_096
        /// The maximum number of peers' questions that wait for their version. A further one is dropped, and its sender repeats it.
        static let questions = 4_096
        /// A question that is not repeated for this long may be dropped.
        static let questionAge: Duration = .seconds(60)
        /// The delay before a question is first repeated. It doubles up to `longestPause`.
        static let firstPause: Duration = .seconds(1)
        /// The first delay for positions. A member does not keep that question, and usually lacks only what is on its way.
        static let firstPositionPause: Duration = .microseconds(31_250)
        static let longestPause: Duration = .seconds(8)
        /// The minimum number of members that are asked at first.
        static let firstAsked = 8
    }

    struct Peer: Sendable {
        enum State: Sendable { case silent, gone, confirmed }

        var member: MemberRecord
        var state = State.silent
        var tellsPosition = true
    }

    private struct Wait: Sendable {
        let request: ConfirmationRequest
        let deadline: Instant
        /// The peers, nearest first.
        var peers: [Peer]
        /// How many of `peers` have been asked.
        var asked = 0
        var holders: [ActorID] = []
        var pause = Bounds.firstPause
        var next: Instant
        /// What a member must have applied, in a request for version 0.
        var seen: VersionSets?

        var isOver: Bool {
            switch request.wanted {
            case .atLeast(let count): holders.count >= count
            case .all: peers.allSatisfy { $0.state != .silent }
            }
        }
    }

    private struct Question: Sendable {
        let actor: ActorID
        let version: UInt64
        let sender: Address
        var at: Instant
    }

    var configuration: NodeConfiguration
    private var waits: [Wait] = []
    private var questions: [Question] = []
    private var indirectQuestions = IndirectQuestions()
    /// When the pending timer fires; nil if not set.
    private var timerAt: Instant?
    /// The ledger's fingerprint when `questions` were last checked.
    private var seen = Fingerprint.zero
    /// A deliberate bug for the simulator's tests: a transaction without a version has seen nothing.
    var ignoresPositions = false

    init(configuration: NodeConfiguration) { self.configuration = configuration }

    // MARK: Asking

    /// - Parameters:
    ///   - members: all tracked members.
    ///   - unheard: the members of an earlier run that have not been seen in this one.
    mutating func begin(
        _ request: ConfirmationRequest, among members: [Member], unheard: [MemberRecord] = [], ledger: VersionLedger = VersionLedger(),
        now: Instant, into effects: inout some EffectSink
    ) {
        let region = configuration.attributes.region
        let others = members.filter { member in
            member.record.actor != configuration.actor && (!request.isRegional || member.attributes.region == region)
        }
        var peers = others.filter(\.state.isPresent)
            .sorted { ($0.roundTrip ?? .seconds(1_000), $0.record.actor) < ($1.roundTrip ?? .seconds(1_000), $1.record.actor) }
            .map { Peer(member: $0.record, tellsPosition: $0.tellsPosition) }
        if peers.isEmpty, request.wanted == .all {
            // With no present peers, "all" would succeed trivially, which the caller does not want. The expected members count instead.
            peers = others.filter { $0.state == .down }.map { Peer(member: $0.record, state: .gone) }
            if !request.isRegional { peers += unheard.map { Peer(member: $0) } }
        }
        var wait = Wait(request: request, deadline: now + request.patience, peers: peers, next: now + Bounds.firstPause)
        if request.version == 0 {
            wait.seen = ignoresPositions ? VersionSets() : ledger.completeVersions
            (wait.pause, wait.next) = (Bounds.firstPositionPause, now + Bounds.firstPositionPause)
        }
        guard waits.count < Bounds.waits else {
            effects.measure(.dropped(.confirmations))
            return complete(wait, into: &effects)
        }
        guard !wait.isOver else { return complete(wait, into: &effects) }
        var count = peers.count
        if case .atLeast(let wanted) = request.wanted { count = min(count, max(Bounds.firstAsked, 2 * wanted)) }
        ask(&wait, upTo: count, into: &effects)
        waits.append(wait)
        setTimer(into: &effects)
    }

    private mutating func ask(_ wait: inout Wait, upTo count: Int, isRepeated: Bool = false, into effects: inout some EffectSink) {
        wait.asked = max(wait.asked, count)
        guard wait.seen == nil else { return askForPositions(wait, into: &effects) }
        let question = VersionList(address: configuration.address, actor: configuration.actor, versions: [wait.request.version])
        var writer = envelope.writer(capacity: 48)
        writer.write(.question, question)
        for peer in wait.peers.prefix(wait.asked) where peer.state == .silent {
            effects.send(writer.bytes, to: peer.member.address, as: .broadcast)
        }
        for indirectQuestion in indirectQuestions.next(for: wait.peers.prefix(wait.asked), isRepeated: isRepeated) {
            var writer = envelope.writer(capacity: 64)
            writer.write(.indirectQuestion, by: indirectQuestion.asked, question)
            effects.send(writer.bytes, to: indirectQuestion.forwarder, as: .broadcast)
        }
    }

    private func askForPositions(_ wait: Wait, into effects: inout some EffectSink) {
        var writer = envelope.writer(capacity: 48)
        writer.write(positionQuestion: 0, from: configuration.actor)
        for peer in wait.peers.prefix(wait.asked) where peer.state == .silent && peer.tellsPosition {
            effects.send(writer.bytes, to: peer.member.address, as: .broadcast)
        }
    }

    /// Records that a member has applied these versions; nil stands for all that this node has.
    mutating func holds(_ actor: ActorID, _ versions: VersionSets?, into effects: inout some EffectSink) {
        for index in waits.indices.reversed() {
            guard let seen = waits[index].seen, versions?.covers(seen) ?? true else { continue }
            confirm(index, by: actor, into: &effects)
        }
    }

    /// Forwards a peer's question to a member that the peer cannot reach. The answer comes back here and is forwarded to the peer.
    mutating func sent(_ list: VersionList, to member: MemberRecord?, into effects: inout some EffectSink) {
        guard let member, member.actor != configuration.actor else { return }
        var writer = envelope.writer(capacity: 48)
        writer.write(.question, VersionList(address: configuration.address, actor: list.actor, versions: list.versions))
        effects.send(writer.bytes, to: member.address, as: .broadcast)
    }

    /// Asks a member that has come up about the versions that are awaiting confirmation.
    mutating func joined(_ member: MemberRecord, into effects: inout some EffectSink) {
        guard !waits.isEmpty, member.actor != configuration.actor else { return }
        var versions: [UInt64] = []
        for index in waits.indices {
            if let peer = waits[index].peers.firstIndex(where: { $0.member.actor == member.actor }) {
                guard waits[index].peers[peer].state != .confirmed else { continue }
                waits[index].peers[peer] = Peer(member: member)
            } else if case .atLeast = waits[index].request.wanted, !waits[index].request.isRegional {
                waits[index].peers.append(Peer(member: member))
            } else {
                continue
            }
            if waits[index].seen == nil { versions.append(waits[index].request.version) }
        }
        guard !versions.isEmpty else { return }
        // Versions beyond the list limit are asked about when their questions are repeated.
        let question = VersionList(
            address: configuration.address, actor: configuration.actor, versions: Array(versions.suffix(VersionList.readLimit)))
        var writer = envelope.writer(capacity: 48)
        writer.write(.question, question)
        effects.send(writer.bytes, to: member.address, as: .broadcast)
    }

    /// Handles a member's confirmation of this node's versions, or of those of a peer for which this node forwarded the question.
    ///
    /// - Parameter asker: the member that wrote the versions, if it is present.
    mutating func confirmed(_ list: VersionList, by actor: ActorID, asker: MemberRecord? = nil, into effects: inout some EffectSink) {
        guard list.actor == configuration.actor else {
            // Forward only answers to questions that this node sent. Two members may advertise the same address, and would otherwise
            // forward an answer to themselves forever.
            guard let asker, list.address == configuration.address, asker.address != configuration.address else { return }
            var writer = envelope.writer(capacity: 64)
            writer.write(.confirmation, by: actor, list)
            return effects.send(writer.bytes, to: asker.address, as: .broadcast)
        }
        indirectQuestions.heard(actor, isDirect: list.address == configuration.address)
        for index in waits.indices.reversed() where waits[index].seen == nil && list.versions.contains(waits[index].request.version) {
            confirm(index, by: actor, into: &effects)
        }
    }

    private mutating func confirm(_ index: Int, by actor: ActorID, into effects: inout some EffectSink) {
        guard let peer = waits[index].peers.firstIndex(where: { $0.member.actor == actor && $0.state != .confirmed }) else { return }
        waits[index].peers[peer].state = .confirmed
        waits[index].holders.append(actor)
        endIfOver(index, into: &effects)
    }

    /// Stops waiting for a member that is down or has left.
    mutating func departed(_ actor: ActorID, into effects: inout some EffectSink) {
        for index in waits.indices.reversed() {
            guard let peer = waits[index].peers.firstIndex(where: { $0.member.actor == actor && $0.state == .silent }) else { continue }
            waits[index].peers[peer].state = .gone
            endIfOver(index, into: &effects)
        }
    }

    /// Stops expecting a confirmation from a member that has been removed. It is not reported as missing.
    mutating func removed(_ actor: ActorID, into effects: inout some EffectSink) {
        for index in waits.indices.reversed() {
            waits[index].peers.removeAll { $0.member.actor == actor && $0.state != .confirmed }
            endIfOver(index, into: &effects)
        }
    }

    private mutating func endIfOver(_ index: Int, into effects: inout some EffectSink) {
        if waits[index].isOver { complete(waits.remove(at: index), into: &effects) }
    }

    private func complete(_ wait: Wait, into effects: inout some EffectSink) {
        var missing = wait.peers.filter { $0.state != .confirmed }
        // Members whose confirmation was not needed are not reported as missing.
        if case .atLeast(let count) = wait.request.wanted, wait.holders.count >= count { missing = [] }
        let confirmation = ConfirmedVersion(version: wait.request.version, holders: wait.holders, missing: missing.map(\.member.actor))
        effects.notify(.confirmed(wait.request.number, confirmation))
    }

    mutating func timePassed(now: Instant, into effects: inout some EffectSink) {
        guard let due = timerAt, due <= now else { return }
        timerAt = nil
        for index in waits.indices.reversed() {
            if waits[index].deadline <= now {
                complete(waits.remove(at: index), into: &effects)
            } else if waits[index].next <= now {
                var wait = waits[index]
                ask(&wait, upTo: wait.pause < Bounds.firstPause ? wait.asked : wait.peers.count, isRepeated: true, into: &effects)
                waits[index] = wait
                waits[index].pause = min(waits[index].pause * 2, Bounds.longestPause)
                waits[index].next = now + waits[index].pause
            }
        }
        setTimer(into: &effects)
    }

    private mutating func setTimer(into effects: inout some EffectSink) {
        guard let next = waits.map({ min($0.next, $0.deadline) }).min(), timerAt.map({ next < $0 }) ?? true else { return }
        timerAt = next
        effects.scheduleConfirmationTimer(at: next)
    }

    // MARK: Answering

    mutating func asked(_ list: VersionList, ledger: VersionLedger, now: Instant, into effects: inout some EffectSink) {
        let known = list.versions.filter { configuration.confirmsEarly || ledger.isComplete(list.actor, $0) }
        answer(list.address, list.actor, known, into: &effects)
        for version in list.versions where !known.contains(version) {
            if let index = questions.firstIndex(where: { ($0.actor, $0.version, $0.sender) == (list.actor, version, list.address) }) {
                questions[index].at = now
                continue
            }
            if questions.count >= Bounds.questions { questions.removeAll { now - $0.at > Bounds.questionAge } }
            guard questions.count < Bounds.questions else { return effects.measure(.dropped(.confirmations)) }
            questions.append(Question(actor: list.actor, version: version, sender: list.address, at: now))
        }
        seen = ledger.fingerprint
    }

    /// Answers the questions whose versions have been stored since the last call.
    mutating func answer(from ledger: borrowing VersionLedger, into effects: inout some EffectSink) {
        guard !questions.isEmpty, seen != ledger.fingerprint else { return }
        seen = ledger.fingerprint
        var rest: [Question] = []
        for question in questions {
            if ledger.isComplete(question.actor, question.version) {
                answer(question.sender, question.actor, [question.version], into: &effects)
            } else {
                rest.append(question)
            }
        }
        questions = rest
    }

    private func answer(_ address: Address, _ actor: ActorID, _ versions: [UInt64], into effects: inout some EffectSink) {
        guard !versions.isEmpty else { return }
        var writer = envelope.writer(capacity: 64)
        writer.write(.confirmation, by: configuration.actor, VersionList(address: address, actor: actor, versions: versions))
        effects.send(writer.bytes, to: address, as: .broadcast)
    }

    private var envelope: Envelope { Envelope(cluster: configuration.cluster, kind: .broadcast) }

    func checkInvariants() {
        precondition(
            waits.count <= Bounds.waits && questions.count <= Bounds.questions,
            "the number of confirmation requests or questions exceeds its limit")
        precondition(waits.isEmpty || timerAt != nil, "pending confirmation requests must have a timer")
    }
}

extension Member {
    /// False if the member is known to run a release without positions.
    var tellsPosition: Bool { attributes.isEmpty || attributes.features.contains(.positions) }
}
