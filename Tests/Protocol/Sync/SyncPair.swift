@testable import PatinaCore
@testable import PatinaProtocol

/// Two sync machines that talk until the client knows what to ask for.
final class SyncPair {
    /// What the beginning of a session came to.
    struct Talk {
        /// Both directions, with their envelopes.
        var bytes = 0
        var roundTrips = 0
        var sketches = 0
        /// The actors whose state the server sent.
        var told: [ActorID] = []
    }

    let client: SyncHarness
    let server: SyncHarness
    private var random: Random
    private var sessions: UInt64 = 0

    /// Actors as databases draw them, each with up to 20,000 versions.
    static func ledger(actors: Int) -> VersionLedger {
        var random = Random(seed: UInt64(actors))
        var ledger = VersionLedger()
        for actor in (0..<actors).map({ _ in ActorID.random(using: &random) }).sorted() {
            ledger.apply(.completed(actor, versions: 1...(1 + random.below(20_000))))
        }
        return ledger
    }

    init(
        _ ledger: VersionLedger, comparison: SyncConfiguration.Comparison = .sketches, features: MemberFeatures = .sketches,
        seed: UInt64 = 1
    ) {
        client = SyncHarness(members: 2, ledger: ledger) { $0.sync.comparison = comparison }
        server = SyncHarness(members: 2, ledger: ledger)
        client.context.traits[0].features = features
        random = Random(seed: seed)
    }

    /// Makes the two differ in so many more actors: one side has a version more. Returns what evens it out.
    ///
    /// - Parameter strangers: how many of them neither side has known so far.
    @discardableResult
    func diverge(_ count: Int, strangers: Int = 0) -> [LedgerChange] {
        var changes: [LedgerChange] = []
        while changes.count < count {
            let actor = (changes.count < strangers ? nil : random.element(of: server.context.ledger.actors)) ?? .random(using: &random)
            let head = server.context.ledger.head(of: actor)
            guard head == client.context.ledger.head(of: actor) else { continue }
            let change = LedgerChange.completed(actor, versions: (head + 1)...(head + 1))
            (random.below(2) == 0 ? client : server).apply(change)
            changes.append(change)
        }
        return changes
    }

    func even(_ changes: [LedgerChange]) {
        for change in changes {
            client.apply(change)
            server.apply(change)
        }
    }

    /// The actors of these changes that the client must learn about.
    func due(_ changes: [LedgerChange]) -> Set<ActorID> {
        var actors: Set<ActorID> = []
        for case .completed(let actor, _) in changes where server.context.ledger[actor] != nil { actors.insert(actor) }
        return actors
    }

    /// - Parameter meanwhile: is called while an answer of the server is on its way, with the round trips so far.
    func talk(meanwhile: (Int) -> Void = { _ in }) throws -> Talk {
        sessions += 1
        client.advance(.seconds(60))
        client.handle(.digestHeard(Fingerprint(high: 1, low: sessions), from: Sample.actor(1)))
        client.advance(.seconds(1))
        guard let own = client.openSession() else { throw MalformedInput("no session was opened") }
        let served = SessionID(.peer, sessions)
        server.handle(.sessionOpened(served, from: Sample.address(0)))
        var talk = Talk()
        while !client.bytes.isEmpty {
            for case .sketch in try client.written(isFirst: talk.roundTrips == 0) { talk.sketches += 1 }
            server.handle(.sessionReceived(served, bytes: client.bytes))
            for case .state(let part) in try server.written(isFirst: talk.roundTrips == 0) { talk.told += part.state.actors.map(\.actor) }
            talk.bytes += client.bytes.count + server.bytes.count
            talk.roundTrips += 1
            meanwhile(talk.roundTrips)
            client.handle(.sessionReceived(own, bytes: server.bytes))
            guard client.resets.isEmpty, server.resets.isEmpty else { throw MalformedInput("\(client.notices + server.notices)") }
        }
        client.handle(.sessionLost(own))
        server.handle(.sessionLost(served))
        return talk
    }
}
