/// Records which fault occurrences had an effect in a run, by their index in the `FaultPlan`. The report uses it to flag faults that did
/// nothing.
package struct FaultEffects {
    /// The number of datagrams that each occurrence dropped, changed or delayed; nil if it has had no effect yet.
    private var datagrams: [UInt64?] = []
    /// The disks that a firing should have replaced, but for `loses = "nothing"` or a join that did not finish.
    private var spared: [(firing: Int, node: Int)] = []

    package init() {}

    package mutating func setSpared(_ isSpared: Bool, node: Int, by firing: Int) {
        spared.removeAll { $0 == (firing, node) }
        if isSpared { spared.append((firing, node)) }
    }

    func sparedNodes(of firing: Int) -> [Int] { spared.filter { $0.firing == firing }.map(\.node) }

    package mutating func mark(_ firing: Int, datagrams count: UInt64 = 0) {
        while datagrams.count <= firing { datagrams.append(nil) }
        datagrams[firing] = (datagrams[firing] ?? 0) + count
    }

    package func isMarked(_ firing: Int) -> Bool { firing < datagrams.count && datagrams[firing] != nil }

    package func datagrams(of firing: Int) -> UInt64 { firing < datagrams.count ? datagrams[firing] ?? 0 : 0 }

    package mutating func add(_ other: FaultEffects) {
        for (firing, count) in other.datagrams.enumerated() { if let count { mark(firing, datagrams: count) } }
        for (firing, node) in other.spared { setSpared(true, node: node, by: firing) }
    }
}
