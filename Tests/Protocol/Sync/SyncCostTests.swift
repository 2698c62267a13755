// Goal: a session costs what differs: 64 bytes between equal nodes, 160 bytes an actor and 512 more otherwise, in two round trips.
// Method: two machines talk, and every byte is counted until the client knows what to ask for. With SYNC_SESSIONS=N a table is printed.

import Foundation
import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct SyncCostTests {
    private static let sessions = ProcessInfo.processInfo.environment["SYNC_SESSIONS"].flatMap { Int($0) }

    @Test("sync cost: within its bounds at every size (actors)", arguments: [8, 20, 100, 1_000, 100_000])
    func bounds(actors: Int) throws {
        let pair = SyncPair(SyncPair.ledger(actors: actors))
        let equal = try pair.talk()
        #expect(equal.bytes <= 64 && equal.roundTrips == 1)
        for count in [1, 1, 2, 2, 3, 5, 10, 30, 100] where count <= actors {
            let changes = pair.diverge(count, strangers: count / 10)
            let talk = try pair.talk()
            #expect(talk.bytes <= 160 * count + 512, "\(count) actors differ")
            #expect(talk.roundTrips <= (actors <= 20 ? 1 : 2), "\(count) actors differ")
            #expect(pair.due(changes).isSubset(of: talk.told), "\(count) actors differ")
            pair.even(changes)
        }
        #expect((pair.server.sync.sketcher.kept != nil) == (actors > Sketcher.keptAbove))
    }

    @Test(
        "sync cost: more differ than a sample counts, and sketches widen (actors that differ, sketches)",
        arguments: [(1_800, 2), (7_000, 3)])
    func widened(count: Int, sketches: Int) throws {
        let pair = SyncPair(SyncPair.ledger(actors: 10 * count))
        let changes = pair.diverge(count)
        let talk = try pair.talk()
        #expect(talk.bytes <= 160 * count + 512 && talk.sketches == sketches)
        #expect(pair.due(changes).isSubset(of: talk.told))
    }

    @Test("sync cost: the baseline, and a member that cannot, get buckets and pay for them (is baseline)", arguments: [true, false])
    func buckets(isBaseline: Bool) throws {
        let ledger = SyncPair.ledger(actors: 1_000)
        let pair = isBaseline ? SyncPair(ledger, comparison: .buckets) : SyncPair(ledger, features: [])
        let changes = pair.diverge(3)
        let talk = try pair.talk()
        #expect(talk.bytes > 2_048 && talk.roundTrips == 1)
        #expect(pair.due(changes).isSubset(of: talk.told))
    }

    @Test("sync cost: where most actors differ, no sketch is sent (actors, round trips)", arguments: [(100, 1), (1_000, 2)])
    func mostDiffer(actors: Int, roundTrips: Int) throws {
        let pair = SyncPair(SyncPair.ledger(actors: actors))
        pair.diverge(actors * 9 / 10)
        let talk = try pair.talk()
        #expect(talk.sketches == 0 && talk.roundTrips == roundTrips)
        #expect(talk.told == pair.server.context.ledger.actors)
    }

    @Test("sync cost: what is written between the frames is reported too (more actors, sketches)", arguments: [(2, 1), (60, 2), (900, 1)])
    func meanwhile(more: Int, sketches: Int) throws {
        let pair = SyncPair(SyncPair.ledger(actors: 2_000))
        var changes = pair.diverge(5)
        var late: [LedgerChange] = []
        for actor in pair.server.context.ledger.actors.prefix(more) { late.append(.completed(actor, versions: 1...30_000)) }
        changes += late
        let talk = try pair.talk { if $0 == 1 { for change in late { pair.server.apply(change) } } }
        #expect(talk.sketches >= sketches && talk.roundTrips <= 3)
        #expect(pair.due(changes).isSubset(of: talk.told))
        #expect(more > 100 || talk.told.count < 2 * changes.count)
    }

    @Test("sync cost: a gap that a sketch shows at both sides is not missing, one that it does not is")
    func gaps() throws {
        var ledger = SyncPair.ledger(actors: 600)
        for actor in ledger.actors { ledger.apply(.completed(actor, versions: 30_001...30_001)) }
        let pair = SyncPair(ledger)
        let filled = ledger.actors[7]
        pair.client.apply(.completed(filled, versions: 1...30_000))
        func missing() -> [ActorID] {
            ledger.actors.filter { actor in ledger[actor].map { !pair.server.sync.absent.missing($0, of: actor).isEmpty } ?? true }
        }
        #expect(try pair.talk().sketches == 1)
        // However many there are, a session looks at a few.
        #expect(missing().count == 600 - AbsentVersions.agreedActors + 1)
        for _ in 0..<2 { _ = try pair.talk() }
        #expect(missing() == [filled])
    }

    @Test(
        "sync cost: within its bound on both sides of every width (actors)", .enabled(if: sessions != nil, "SYNC_SESSIONS is not set"),
        arguments: [3_000, 12_000, 30_000, 100_000, 300_000])
    func everyWidth(actors: Int) throws {
        let pair = SyncPair(SyncPair.ledger(actors: actors))
        var changes: [LedgerChange] = []
        for count in [300, 600, 1_000, 1_500, 1_650, 3_000, 6_000, 6_500, 10_000, 25_000, 26_000, 100_000] where count <= actors {
            changes += pair.diverge(count - changes.count)
            let talk = try pair.talk()
            #expect(talk.bytes <= 160 * count + 512, "\(count) actors differ")
            #expect(pair.due(changes).isSubset(of: talk.told), "\(count) actors differ")
            print("\(count) of \(actors) actors differ: \(talk.bytes) bytes, \(talk.bytes / count) each, \(talk.roundTrips) round trips")
        }
    }

    @Test("sync cost: bytes against actors and those that differ", .enabled(if: sessions != nil, "SYNC_SESSIONS is not set"))
    func table() throws {
        let sessions = try #require(Self.sessions)
        print("| actors | differ | bound | mean | most | over the bound | third round trip | buckets, mean |")
        for actors in [20, 100, 1_000, 10_000, 100_000] {
            let ledger = SyncPair.ledger(actors: actors)
            let pairs = [SyncPair(ledger), SyncPair(ledger, comparison: .buckets)]
            for count in [0, 1, 2, 3, 10, 30, 50, 100, 300, 1_000] where count <= actors {
                let talks = try zip(pairs, [sessions, min(sessions, 10)]).map { pair, sessions in
                    try (0..<sessions).map { _ in
                        let changes = pair.diverge(count)
                        let talk = try pair.talk()
                        #expect(pair.due(changes).isSubset(of: talk.told))
                        pair.even(changes)
                        return talk
                    }
                }
                let bound = count == 0 ? 64 : 160 * count + 512
                let means = talks.map { $0.reduce(0) { $0 + $1.bytes } / $0.count }
                let (most, over) = (talks[0].map(\.bytes).max() ?? 0, talks[0].count { $0.bytes > bound })
                let row = [actors, count, bound, means[0], most, over, talks[0].count { $0.roundTrips > 2 }, means[1]]
                print("| " + row.map(String.init).joined(separator: " | ") + " |")
            }
        }
    }
}
