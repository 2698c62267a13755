import PatinaProtocol

/// `sql`: draws the node and the parameters. What the cluster answers changes nothing about the next draw.
struct OwnScript: WorkloadScript {
    private let index: Int
    private let workload: OwnWorkload
    private let draws: [SQLTemplate.Draw]
    private let nodes: [Int]
    private var keys: KeyChooser

    init(_ workload: OwnWorkload, index: Int, keys: Workload.Keys, nodes: [Int]) {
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
        transaction.own = OwnTransaction(index: index, workload: workload, think: random.duration(in: workload.think), drawn: drawn)
        return transaction
    }
}
