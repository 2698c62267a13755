import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct NodeObservationTests {
    private func observation(waiting count: Int, reason: String? = nil) -> NodeObservation {
        NodeObservation(backlog: StoreBacklog(waitingVersions: count, waitingReason: reason, heldValues: count))
    }

    @Test("health problems: other schema files are advised only where a table or column is known to be missing")
    func advice() {
        #expect(observation(waiting: 2).deferredVersionsProblem?.contains("patina reload") == false)
        #expect(observation(waiting: 2, reason: "unknown table t").deferredVersionsProblem?.contains("patina reload") == true)
    }

    @Test("health problems: one thing that waits is not many")
    func singular() {
        let (one, two) = (observation(waiting: 1), observation(waiting: 2))
        #expect(one.deferredVersionsProblem?.hasPrefix("1 transaction from") == true && one.refusal?.hasPrefix("1 value or row ") == true)
        #expect(two.deferredVersionsProblem?.hasPrefix("2 transactions from") == true && two.refusal?.hasPrefix("2 values or rows") == true)
    }
}
