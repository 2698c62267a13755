import PatinaProtocol

/// For each crash, how long it takes until 99 in 100 of the nodes that have run since declare the crashed one down.
package struct CrashWitnesses {
    private struct Crash {
        let at: Instant
        /// By node: it was up then, still is, and has not declared.
        var isAwaited: [Bool]
        var awaited: Int
        var declared = 0
    }

    package private(set) var times = Histogram()
    /// Those that too few know of, by node.
    private var open: [Int: Crash] = [:]

    package init() {}

    /// - Parameters:
    ///   - counts: false for a process that had been out of reach: others began to miss it before.
    ///   - others: by node, whether it is up.
    package mutating func crashed(_ node: Int, at now: Instant, counts: Bool, others: [Bool]) {
        for crashed in open.keys.sorted() { strike(node, from: crashed, at: now) }
        if counts { open[node] = Crash(at: now, isAwaited: others, awaited: others.count { $0 }) }
    }

    /// Who is back in time is never declared down.
    package mutating func started(_ node: Int) { open[node] = nil }

    package mutating func declared(_ node: Int, by observer: Int, at now: Instant) {
        guard open[node]?.isAwaited[observer] == true else { return }
        open[node]?.declared += 1
        strike(observer, from: node, at: now)
    }

    private mutating func strike(_ observer: Int, from node: Int, at now: Instant) {
        guard open[node]?.isAwaited[observer] == true else { return }
        open[node]?.isAwaited[observer] = false
        open[node]?.awaited -= 1
        guard let crash = open[node], crash.declared >= 99 * crash.awaited else { return }
        open[node] = nil
        if crash.declared > 0 { times.record(now - crash.at) }
    }
}
