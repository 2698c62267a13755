import PatinaProtocol
import Testing

@testable import PatinaRuntime

@Suite struct OriginLagsTests {
    private let writer = ActorID(high: 1, low: 1)

    private func origins(of count: UInt64, regions: UInt64) -> OriginLags {
        var origins = OriginLags()
        let rows = (0..<count).map { number in
            let record = MemberRecord(actor: ActorID(high: 1, low: number), address: Address(ipv4: 1, port: 1), generation: 1)
            return MemberChanges.Row(
                record: record, state: .alive, attributes: MemberAttributes(region: "r\(number % regions)"), roundTripClass: nil)
        }
        origins.show(MemberChanges(rows: rows))
        return origins
    }

    @Test("lags by origin: median and tail of each host and region, for two minutes")
    func lags() {
        var origins = origins(of: 3, regions: 2)
        for number in 0..<100 { origins.record(.microseconds(number < 90 ? 1_000 : 64_000), of: writer, now: .zero) }
        let expected = [ArrivalLag.Origin.region("r1"), .host(writer)].map {
            ArrivalLag($0, median: .microseconds(1_024), percentile99: .microseconds(65_536))
        }
        let (early, late) = (origins.lags(now: .zero + .seconds(100)), origins.lags(now: .zero + .seconds(150)))
        #expect(early == expected && late == [])
        // The totals outlive the window.
        origins.record(.milliseconds(270), of: writer, now: .zero + .seconds(150))
        #expect(origins.totals.mapValues(\.count) == ["r1": 101] && origins.totals["r1"]?.sum == .seconds(1))
    }

    @Test("lags by origin: a large cluster has those of regions only, and of a bounded number")
    func large() {
        var origins = origins(of: 200, regions: 100)
        for number in 0..<200 { origins.record(.milliseconds(1), of: ActorID(high: 1, low: UInt64(number)), now: .zero) }
        let found = origins.lags(now: .zero).map(\.origin)
        #expect(found == (0..<OriginLags.regionLimit).map { .region("r\($0)") })
    }
}
