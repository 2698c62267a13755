// Goal: guessing finds an actor where halving does, whatever the actors are like.

import Testing

@testable import PatinaCore

@Suite struct LookupsTests {
    @Test("lookups: the position of an actor is that of a binary search", arguments: [0, 1, 16, 17, 200], [0, 40, 64])
    func positions(count: Int, sharedBits: Int) {
        var random = Random(seed: UInt64(count))
        func draw() -> ActorID { ActorID(high: random.next() >> sharedBits, low: random.next()) }
        let actors = (0..<count).map { _ in draw() }.sorted()
        for actor in actors + (0..<50).map({ _ in draw() }) + [ActorID(high: 0, low: 0), ActorID(high: .max, low: .max)] {
            #expect(actor.position(among: count) { actors[$0] } == actors.partitioningIndex { $0 >= actor })
        }
    }

    @Test("lookups: among 10,000 random actors one is found with fewer than half the looks of a binary search")
    func looks() {
        var random = Random(seed: 1)
        let actors = (0..<10_000).map { _ in ActorID.random(using: &random) }.sorted()
        var looks = 0
        for actor in actors {
            _ = actor.position(among: actors.count) { position in
                looks += 1
                return actors[position]
            }
        }
        #expect(looks < 6 * actors.count)
    }
}
