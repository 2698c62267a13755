import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite("Lacking peers")
struct IncompleteVersionsTests {
    private let peers = (1...4 as ClosedRange<UInt64>).map { ActorID(high: $0, low: 1) }
    private let actor = ActorID(high: 9, low: 9)

    @Test("lacking peers: each is asked once before any is asked again, the recently heard ones first")
    func everybody() {
        var lacking = IncompleteVersions()
        #expect(lacking.next(among: [peers], now: .zero) == nil)
        lacking.lacked(7, of: actor, now: .zero)
        let lists = [Array(peers[..<2]), peers]
        var order: [ActorID] = []
        while let next = lacking.next(among: lists, now: .zero)?.first {
            #expect(!lacking.wasAsked(next, now: .zero))
            lacking.asks(next, now: .zero)
            order.append(next)
        }
        #expect(order == peers)
        #expect(lacking.wasAsked(peers[0], now: .zero + .seconds(7)))
        #expect(lacking.next(among: lists, now: .zero + .seconds(8)) == Array(peers[..<2]))
        #expect(!lacking.wasAsked(peers[0], now: .zero + .seconds(8)))
    }

    @Test("lacking peers: one from which nothing came is asked again at once")
    func broken() {
        var lacking = IncompleteVersions()
        lacking.lacked(7, of: actor, now: .zero)
        for peer in peers { lacking.asks(peer, now: .zero) }
        #expect(lacking.next(among: [peers], now: .zero) == nil)
        lacking.gotNothing(from: peers[2])
        #expect(lacking.next(among: [peers], now: .zero) == [peers[2]])
    }

    @Test("lacking peers: it ends when nothing has been lacking for a while, and what was lacking then is forgotten")
    func end() {
        var lacking = IncompleteVersions()
        lacking.lacked(7, of: actor, now: .zero)
        lacking.lacked(8, of: actor, now: .zero + .seconds(1))
        #expect(lacking.isSearching(at: .zero + .seconds(30)))
        #expect(lacking.resting(at: .zero + .seconds(30)) == [actor: IntervalSet(7...8)])
        #expect(!lacking.isSearching(at: .zero + .seconds(31)))
        #expect(lacking.resting(at: .zero + .seconds(31)) == [:])
        lacking.lacked(9, of: actor, now: .zero + .seconds(40))
        #expect(lacking.resting(at: .zero + .seconds(40)) == [actor: IntervalSet(9...9)])
    }
}
