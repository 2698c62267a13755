import PatinaProtocol

/// A network partition: which nodes cannot reach which others.
package struct Partition: Sendable {
    package static let noSide = UInt8.max

    package enum Shape: Sendable {
        /// Nodes on different sides cannot reach each other. A node on no side reaches all nodes.
        case sides([UInt8], Fault.Direction)
        /// Nodes form a ring and reach those at most `reach` positions away. If `reach` is a quarter of the ring, each node sees a
        /// different majority.
        case ring(places: [Int], reach: Int)
        /// Each marked node is isolated.
        case alone([Bool])
    }

    package let shape: Shape
    /// If true, handshakes are refused instead of timing out.
    package var refuses = false

    package init(shape: Shape, refuses: Bool = false) {
        self.shape = shape
        self.refuses = refuses
    }

    /// True when nothing that `from` sends reaches `to`.
    package func cuts(from: Int, to: Int) -> Bool {
        switch shape {
        case .sides(let sideOf, let direction):
            let (left, right) = (sideOf[from], sideOf[to])
            guard left != right, left != Partition.noSide, right != Partition.noSide else { return false }
            switch direction {
            case .both: return true
            case .firstToSecond: return left == 0
            case .secondToFirst: return left == 1
            }
        case .ring(let places, let reach):
            let distance = abs(places[from] - places[to])
            return min(distance, places.count - distance) > reach
        case .alone(let mask): return mask[from] || mask[to]
        }
    }
}

/// Applies a `Partition` while the fault lasts.
package struct PartitionAction: FaultAction {
    package let partition: Partition

    package init(partition: Partition) {
        self.partition = partition
    }
}

extension FaultKind {
    /// Network partitions. Datagrams are lost. Reliable traffic waits, and is lost if its connection times out.
    package static let partitions: [FaultKind] = [
        FaultKind(
            "partition", "nodes on different sides cannot reach each other; a node on no side reaches all nodes",
            keys: [
                FaultKey("sides", .sides, nil, "such as `[[\"region:ams\"], [\"rest\"]]`"),
                FaultKey(
                    "direction", .word(Fault.Direction.allCases.map(\.rawValue)), .word("both"),
                    "`a->b`: only traffic from the first side is lost; requires exactly two sides"),
            ], engines: [.sim, .live]
        ) { planning in
            let direction = Fault.Direction(rawValue: planning.word("direction")) ?? .both
            return planning.whole(PartitionAction(partition: Partition(shape: .sides(planning.sides(), direction))))
        },
        FaultKind("partition-halves", "the cluster splits into two random halves", keys: [], engines: [.sim, .live]) { planning in
            let half = Set(planning.draw(planning.nodeCount / 2))
            return planning.sides(both: (0..<planning.nodeCount).map { half.contains($0) ? 0 : 1 })
        },
        FaultKind("partition-one", "one random node is isolated", keys: [], engines: [.sim, .live]) { planning in
            let alone = planning.draw(1)
            return planning.sides(both: (0..<planning.nodeCount).map { alone.contains($0) ? 0 : 1 })
        },
        FaultKind(
            "partition-bridge", "the cluster splits into two halves, with one node that reaches both", keys: [], engines: [.sim, .live]
        ) { planning in
            let drawn = planning.draw((planning.nodeCount + 1) / 2)
            let bridge = drawn[0]
            let first = Set(drawn.dropFirst())
            return planning.sides(
                both: (0..<planning.nodeCount).map { $0 == bridge ? Partition.noSide : first.contains($0) ? 0 : 1 })
        },
        FaultKind(
            "partition-ring", "each node reaches a different majority", keys: [], engines: [.sim, .live]
        ) { planning in
            var places = Array(0..<planning.nodeCount)
            planning.random.shuffle(&places)
            // A node reaches 2 * reach + 1 nodes including itself, which is a majority.
            return planning.whole(PartitionAction(partition: Partition(shape: .ring(places: places, reach: (planning.nodeCount + 2) / 4))))
        },
        FaultKind(
            "partition-one-way", "traffic from some nodes is lost, but traffic to them arrives",
            keys: [FaultKey("select", .selector, nil, "the nodes whose traffic is lost")], engines: [.sim, .live]
        ) { planning in
            let mute = Set(planning.nodes())
            let sides = (0..<planning.nodeCount).map { mute.contains($0) ? 0 : 1 as UInt8 }
            return planning.whole(PartitionAction(partition: Partition(shape: .sides(sides, .firstToSecond))))
        },
    ]
}

extension FaultPlanning {
    /// Chooses distinct nodes in random order.
    package mutating func draw(_ count: Int) -> [Int] {
        var nodes = Array(0..<nodeCount)
        random.shuffle(&nodes)
        return Array(nodes.prefix(max(1, count)))
    }

    fileprivate func sides(both sides: [UInt8]) -> [TimedAction] {
        whole(PartitionAction(partition: Partition(shape: .sides(sides, .both))))
    }
}
