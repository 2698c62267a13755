import PatinaProtocol
import Testing

@testable import PatinaFeeds

@Suite("The recent cost of a subscription")
struct RecentCostTests {
    @Test("recent cost: work is spread over the time since, and forgotten after two minutes")
    func spread() {
        var cost = RecentCost()
        func perSecond(after seconds: Int) -> Duration { cost.perSecond(now: .zero + .seconds(seconds)) }
        #expect(perSecond(after: 5) == .zero)
        cost.add(.milliseconds(900), now: .zero)
        #expect([0, 10, 90, 120].map(perSecond) == [.milliseconds(900), .milliseconds(90), .milliseconds(10), .zero])
        cost.add(.milliseconds(100), now: .zero + .seconds(70))
        #expect([100, 200].map(perSecond) == [.milliseconds(10), .zero])
    }
}
