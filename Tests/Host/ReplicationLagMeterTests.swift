// Goal: a node says that it is behind when it is, and by how much.
// Method: samples at given times.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct ArrearsTests {
    private let writer = ActorID(high: 1, low: 1)

    /// What it says after each of so many looks, three seconds apart, in seconds.
    private func behind(checks: UInt64, _ fill: (inout MissingVersionSummary, UInt64) -> Void) -> [Int64] {
        var lagMeter = ReplicationLagMeter()
        return (0..<checks).map { look in
            var lack = MissingVersionSummary()
            fill(&lack, look)
            lagMeter.update(with: lack, now: .zero + .seconds(3 * look))
            return lagMeter.behind.milliseconds / 1_000
        }
    }

    @Test("behind: the reported lag is the age of the oldest missing version, even if nothing arrives")
    func reported() {
        var (meter, lack) = (ReplicationLagMeter(), MissingVersionSummary())
        #expect(meter.reported(beside: nil) == nil)
        lack.spans[writer] = 1...4_300
        for second in [0, 20] { meter.update(with: lack, now: .zero + .seconds(second)) }
        #expect([nil, .milliseconds(5), .seconds(30)].map(meter.reported) == [.seconds(20), .seconds(20), .seconds(30)])
        meter.update(with: MissingVersionSummary(), now: .zero + .seconds(21))
        #expect(meter.reported(beside: .milliseconds(5)) == .milliseconds(5))
    }

    @Test("behind: a busy node that lacks something else at every look is not")
    func busy() {
        let said = behind(checks: 5) { lack, look in
            lack.spans[writer] = (100 * look + 1)...(100 * look + 9)
            (lack.queued, lack.stored) = (1_000 * look + 500, 1_000 * look)
            lack.fetchingSince = .zero + .seconds(3 * look) - .milliseconds(300)
        }
        #expect(said == [0, 0, 0, 0, 0])
    }

    @Test("behind: by the age of the oldest gap that is still open")
    func gaps() {
        let spans: [ClosedRange<UInt64>?] = [5...5, 5...5, 5...20, 5...20, 20...20, nil]
        #expect(behind(checks: 6) { $0.spans[writer] = spans[Int($1)] } == [0, 3, 6, 9, 6, 0])
    }

    @Test("behind: a store that takes half of what comes falls further behind, for as long as it lasts")
    func slowStore() {
        let said = behind(checks: 400) { ($0.queued, $0.stored) = (100 * ($1 + 1), 50 * $1) }
        #expect(said[10] == 15)
        #expect((400...600).contains(said[399]))
    }

    @Test("behind: what the store fails to write has been lacking since it came, until it is written")
    func failingStore() {
        var lagMeter = ReplicationLagMeter()
        let said = (0..<6 as Range<UInt64>).map { look in
            var lack = MissingVersionSummary()
            (lack.queued, lack.stored) = (1, look < 2 ? 0 : 1)
            // Each try fails, and later versions that wait elsewhere are not those of the first mark.
            if look >= 2 { lack.spans[writer] = (look < 5 ? 1 : 4)...look }
            if look >= 2 { lagMeter.storeDropped() }
            lagMeter.update(with: lack, now: .zero + .seconds(3 * look))
            return lagMeter.behind.milliseconds / 1_000
        }
        #expect(said == [0, 3, 6, 9, 12, 3])
    }

    @Test("behind: while sync fetches what is above all heads")
    func fetching() { #expect(behind(checks: 4) { $0.fetchingSince = $1 < 3 ? .zero : nil } == [0, 3, 6, 0]) }

    @Test("behind: versions in flight are not reported as missing, unless the node is catching up")
    func lacking() {
        var (meter, lack) = (ReplicationLagMeter(), MissingVersionSummary())
        lack.versions = 5
        lack.spans[writer] = 1...5
        meter.update(with: lack, now: .zero)
        #expect(meter.lacking(hasCaughtUp: true) == 0 && meter.lacking(hasCaughtUp: false) == 5)
        meter.update(with: lack, now: .zero + .seconds(3))
        #expect(meter.lacking(hasCaughtUp: true) == 5)
    }
}
