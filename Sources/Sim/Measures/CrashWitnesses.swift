import PatinaProtocol

/// For each crash, how long it takes until 99 in 100 of the nodes that have run since declare the crashed one down.
package struct CrashWitnesses {
    private struct Crash {
        let node: Int
        let at: Instant
        /// By node: it was up then, still is, and has not declared.
        var isAwaited: [Bool]
        var awaited: Int
        var declared = 0
    }

    package private(set) var times = Histogram()
    /// Those that too few know of; one for each node at most.
    private var open: [Crash] = []

    package init() {}

    /// - Parameters:
    ///   - counts: false for a process that had been out of reach: others began to miss it before.
    ///   - others: by node, whether it is up.
    package mutating func crashed(_ node: Int, at now: Instant, counts: Bool, others: [Bool]) {
        for index in open.indices.reversed() where open[index].isAwaited[node] { strike(node, from: index, at: now) }
        if counts { open.append(Crash(node: node, at: now, isAwaited: others, awaited: others.count { $0 })) }
    }

    /// Who is back in time is never declared down.
    package mutating func started(_ node: Int) { open.removeAll { $0.node == node } }

    package mutating func declared(_ node: Int, by observer: Int, at now: Instant) {
        guard let index = open.firstIndex(where: { $0.node == node }), open[index].isAwaited[observer] else { return }
        open[index].declared += 1
        strike(observer, from: index, at: now)
    }

    private mutating func strike(_ observer: Int, from index: Int, at now: Instant) {
        open[index].isAwaited[observer] = false
        open[index].awaited -= 1
        guard open[index].declared >= 99 * open[index].awaited else { return }
        let crash = open.remove(at: index)
        if crash.declared > 0 { times.record(now - crash.at) }
    }
}
