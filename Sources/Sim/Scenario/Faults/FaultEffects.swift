/// Records which fault occurrences had an effect in a run, by their index in the `FaultPlan`. The report uses it to flag faults that did
/// nothing.
package struct FaultEffects: Sendable {
    /// The number of datagrams that each occurrence dropped, changed or delayed; nil if it has had no effect yet.
    private var datagrams: [UInt64?] = []
    /// The disks that each firing has replaced. A refused join counts, because a scenario may be about the refusal.
    private var replaced: [(firing: Int, node: Int)] = []
    /// Changes to machines whose agents are down. They count once the agent starts, which it may never do.
    private var pending: [(firing: Int, node: Int, isReplacement: Bool)] = []

    package init() {}

    package mutating func markAtStart(of node: Int, by firing: Int, isReplacement: Bool = false) {
        pending.append((firing, node, isReplacement))
    }

    /// Call when a firing undoes its changes, so that an agent that starts later does not meet them.
    package mutating func cancelPending(of firing: Int) { pending.removeAll { $0.firing == firing } }

    package mutating func nodeStarts(_ node: Int) {
        for change in pending where change.node == node {
            mark(change.firing)
            if change.isReplacement { markReplaced(node: node, by: change.firing) }
        }
        pending.removeAll { $0.node == node }
    }

    package mutating func markReplaced(node: Int, by firing: Int) { replaced.append((firing, node)) }

    func replacedNodes(of firing: Int) -> [Int] { replaced.filter { $0.firing == firing }.map(\.node) }

    package mutating func mark(_ firing: Int, datagrams count: UInt64 = 0) {
        while datagrams.count <= firing { datagrams.append(nil) }
        datagrams[firing] = (datagrams[firing] ?? 0) + count
    }

    package func isMarked(_ firing: Int) -> Bool { firing < datagrams.count && datagrams[firing] != nil }

    package func datagrams(of firing: Int) -> UInt64 { firing < datagrams.count ? datagrams[firing] ?? 0 : 0 }

    package mutating func add(_ other: FaultEffects) {
        for (firing, count) in other.datagrams.enumerated() { if let count { mark(firing, datagrams: count) } }
        replaced += other.replaced
    }
}
