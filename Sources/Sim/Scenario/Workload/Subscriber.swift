import PatinaProtocol
import PatinaStore

/// One client of a `subscribe` workload: its node, its query and the period during which it is subscribed.
package struct Subscriber: Sendable {
    package let node: Int
    package let table: String
    package let query: Statement
    package let from: Instant
    package let to: Instant
}

extension WorkloadPlan {
    static func subscribers(_ workload: Workload, at nodes: [Int], from: Instant, to: Instant) -> [Subscriber] {
        let query = Statement(workload.query ?? "SELECT * FROM \(WorkloadTable.quote(workload.table))")
        return nodes.sorted().map { Subscriber(node: $0, table: workload.table, query: query, from: from, to: to) }
    }
}
