/// Records which fault occurrences had an effect in a run, by their index in the `FaultPlan`. The report uses it to flag faults that did
/// nothing.
package struct FaultEffects {
    /// The number of datagrams that each occurrence dropped, changed or delayed; nil if it has had no effect yet.
    private var datagrams: [UInt64?] = []
    /// The disks that each firing has replaced. A refused join counts, because a scenario may be about the refusal.
    private var replaced: [(firing: Int, node: Int)] = []

    package init() {}

    package mutating func markReplaced(node: Int, by firing: Int) { replaced.append((firing, node)) }

    mutating func unmarkReplaced(nodes: Set<Int>, by firing: Int) { replaced.removeAll { $0.firing == firing && nodes.contains($0.node) } }

    func replacedNodes(of firing: Int) -> [Int] { replaced.filter { $0.firing == firing }.map(\.node) }

    package mutating func mark(_ firing: Int, datagrams count: UInt64 = 0) {
        while datagrams.count <= firing { datagrams.append(nil) }
        datagrams[firing] = (datagrams[firing] ?? 0) + count
    }

    mutating func unmark(_ firing: Int) { if firing < datagrams.count { datagrams[firing] = nil } }

    package func isMarked(_ firing: Int) -> Bool { firing < datagrams.count && datagrams[firing] != nil }

    package func datagrams(of firing: Int) -> UInt64 { firing < datagrams.count ? datagrams[firing] ?? 0 : 0 }

    package mutating func add(_ other: FaultEffects) {
        for (firing, count) in other.datagrams.enumerated() { if let count { mark(firing, datagrams: count) } }
        replaced += other.replaced
    }
}
