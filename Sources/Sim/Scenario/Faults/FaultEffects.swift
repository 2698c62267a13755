import PatinaProtocol

/// Records which fault occurrences had an effect in a run, by their index in the `FaultPlan`. The report uses it to flag faults that did
/// nothing.
package struct FaultEffects: Sendable {
    /// The number of datagrams that each occurrence dropped, changed or delayed; nil if it has had no effect yet.
    private var datagrams: [UInt64?] = []
    /// The disks that each firing has replaced. A refused join counts, because a scenario may be about the refusal.
    private var replaced: [(firing: Int, node: Int)] = []
    /// Changes to machines whose agents are down or paused. They count once the agent runs, which it may never do.
    private var pending: [(firing: Int, node: Int, end: Instant?, isReplacement: Bool)] = []

    package init() {}

    /// - Parameter end: when the change is undone, if it is.
    package mutating func markAtStart(of node: Int, by firing: Int, before end: Instant? = nil, isReplacement: Bool = false) {
        pending.append((firing, node, end, isReplacement))
    }

    /// Forgets changes that were overwritten before an agent met them.
    package mutating func cancelPending(at node: Int, where isOverwritten: (_ firing: Int) -> Bool) {
        pending.removeAll { $0.node == node && isOverwritten($0.firing) }
    }

    package mutating func agentRuns(at node: Int, from now: Instant) {
        for change in pending where change.node == node && change.end.map({ now < $0 }) ?? true {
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
