// Goal: a node that is cut off doubts its losses from the first one until the last member is back, and a connected node does not.
// Method: the detector is given member states and silences at chosen times.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct IsolationDetectorTests {
    private struct Cluster {
        var detector = IsolationDetector(AvailabilitySettings(), probePeriod: .seconds(1))
        var now = Instant.zero

        init(others: UInt64) { for number in 1...others { detector.note(Self.actor(number), .alive, now: now) } }

        static func actor(_ number: UInt64) -> ActorID { ActorID(high: 0, low: number) }

        /// - Returns: the members whose loss is in doubt.
        @discardableResult
        mutating func at(_ second: Int, silence: Int = 0, _ changes: [UInt64: Member.State] = [:]) -> [UInt64] {
            now = .zero + .seconds(second)
            for (number, state) in changes { detector.note(Self.actor(number), state, now: now) }
            detector.advance(to: now, silence: .seconds(silence))
            return detector.lostMembers.map(\.low).sorted()
        }

        var isIsolated: Bool { detector.isolatedSince != nil }
    }

    @Test("isolation: the last known health is served from the first loss on, then errors, and then the loss is accepted")
    func phases() {
        var cluster = Cluster(others: 3)
        #expect(cluster.at(2, silence: 2, [1: .suspect]) == [] && cluster.detector.isInDoubt)
        #expect(cluster.at(7, silence: 7, [1: .down]) == [1] && !cluster.isIsolated)
        #expect(cluster.at(9, silence: 9, [2: .down]) == [1, 2] && cluster.isIsolated)
        #expect(cluster.at(20, silence: 20, [3: .down]) == [1, 2, 3])
        #expect(cluster.at(301, silence: 301) == [1, 2, 3] && cluster.detector.servesLastKnown(now: cluster.now))
        #expect(cluster.at(302, silence: 302) == [1, 2, 3] && !cluster.detector.servesLastKnown(now: cluster.now))
        #expect(cluster.at(602, silence: 602) == [] && !cluster.detector.isInDoubt && cluster.detector.isInMinority)
        #expect(!cluster.detector.needsClock)
        cluster.at(700, [1: .alive, 2: .alive])
        #expect(!cluster.detector.isInMinority)
    }

    @Test("isolation: single failures, a cluster of two and graceful leaves raise no doubt")
    func failures() {
        var three = Cluster(others: 2)
        #expect(three.at(5, [1: .down]) == [])
        // A short silence later does not bring the failed member back.
        #expect(three.at(6, silence: 2) == [] && !three.detector.isInDoubt)
        three.at(36)
        #expect(three.at(40, silence: 5, [2: .down]) == [])
        var two = Cluster(others: 1)
        #expect(two.at(5, silence: 5, [1: .down]) == [])
        var leaving = Cluster(others: 3)
        #expect(leaving.at(1, [1: .left, 2: .left]) == [] && leaving.at(9, silence: 8, [3: .down]) == [])
        var half = Cluster(others: 4)
        #expect(half.at(5, [1: .down, 2: .down]) == [] && !half.isIsolated)
        var large = Cluster(others: 100)
        #expect(large.at(5, [1: .down, 2: .suspect, 3: .suspect]) == [] && !large.detector.isInDoubt)
    }

    @Test("isolation: the small side of a partition doubts its first loss while it suspects others, and only that long")
    func minority() {
        var cluster = Cluster(others: 4)
        #expect(cluster.at(5, [1: .down, 2: .suspect]) == [1])
        var recovering = cluster
        #expect(recovering.at(6, [2: .alive]) == [])
        #expect(cluster.at(8, [2: .down, 3: .down]) == [1, 2, 3] && cluster.isIsolated)
    }

    @Test("isolation: a silent node of a large cluster keeps doubting, although it loses its members too slowly for the window")
    func slowLosses() {
        var cluster = Cluster(others: 50)
        for number in 1...10 { cluster.at(9 * number, silence: 9 * number, [UInt64(number): .down]) }
        #expect(cluster.at(100, silence: 100) == Array(1...10))
        #expect(cluster.at(101) == Array(1...10) && cluster.at(121) == [])
    }

    @Test("isolation: ephemeral members are no sign of it, but are protected in it even after they are forgotten")
    func ephemeral() {
        var cluster = Cluster(others: 2)
        func note(_ state: Member.State?, _ numbers: ClosedRange<UInt64>) {
            for number in numbers { cluster.detector.note(Cluster.actor(number), state, isEphemeral: state != nil, now: cluster.now) }
        }
        note(.alive, 10...19)
        note(.down, 10...16)
        #expect(cluster.at(1) == [] && !cluster.detector.isInDoubt && cluster.at(40) == [])
        note(.down, 17...18)
        note(.left, 19...19)
        #expect(cluster.at(45, silence: 5) == [17, 18] && !cluster.isIsolated)
        #expect(cluster.at(50, silence: 10, [1: .down, 2: .down]) == [1, 2, 17, 18] && cluster.isIsolated)
        note(nil, 10...19)
        #expect(cluster.at(90, silence: 50) == [1, 2, 17, 18])
        #expect(cluster.at(645, silence: 605) == [] && cluster.detector.isInMinority)
        cluster.at(650, [1: .alive])
        #expect(!cluster.detector.isInMinority)
    }

    @Test("isolation: members that are not back yet stay in doubt for the recovery time")
    func recovery() {
        var cluster = Cluster(others: 3)
        cluster.at(9, silence: 9, [1: .down, 2: .down, 3: .down])
        #expect(cluster.at(60, [1: .alive, 2: .alive]).contains(3) && !cluster.isIsolated)
        var complete = cluster
        #expect(complete.at(63, [3: .alive]) == [])
        #expect(cluster.at(79).contains(3) && cluster.at(80) == [])
    }

    @Test(
        "isolation: it continues after a restart, unless it is over by then", arguments: [(100, [1, 2]), (700, [])] as [(Int, [UInt64])])
    func restart(second: Int, lost: [UInt64]) {
        var cluster = Cluster(others: 1)
        cluster.detector.note(Cluster.actor(1), nil, now: .zero)
        let down = [Cluster.actor(1): Instant.zero, Cluster.actor(2): .zero + .seconds(3), Cluster.actor(3): .zero - .seconds(900)]
        cluster.detector.recall(down, now: .zero + .seconds(second))
        #expect(cluster.at(second) == lost)
    }
}
