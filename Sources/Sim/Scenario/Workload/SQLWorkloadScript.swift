import PatinaProtocol

/// The workload `sql`: chooses the node and the parameters of each transaction, independently of any query result.
struct SQLWorkloadScript: WorkloadScript {
    private let index: Int
    private let workload: SQLWorkload
    private let draws: [SQLTemplate.Draw]
    private let nodes: [Int]
    private var keys: KeyChooser

    init(_ workload: SQLWorkload, index: Int, keys: Workload.Keys, nodes: [Int]) {
        (self.index, self.workload, self.nodes) = (index, workload, nodes)
        draws = workload.draws
        self.keys = KeyChooser(keys)
    }

    mutating func next(number: inout UInt64, using random: inout Random) -> PlannedTransaction {
        var transaction = PlannedTransaction(node: nodes[random.below(nodes.count)])
        number += 1
        var drawn = [
            Statement.NamedValue(name: "key", value: .integer(Int64(keys.choose(using: &random)))),
            Statement.NamedValue(name: "node", value: .integer(Int64(transaction.node))),
            Statement.NamedValue(name: "id", value: .integer(Int64(number))),
        ]
        for draw in draws { drawn.append(Statement.NamedValue(name: draw.name, value: draw.value(using: &random))) }
        transaction.own = SQLWorkloadTransaction(index: index, workload: workload, think: random.duration(in: workload.think), drawn: drawn)
        return transaction
    }
}
