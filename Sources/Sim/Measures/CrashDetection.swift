import PatinaProtocol

/// Measures, for each crash, how long it takes until 99% of the continuously running nodes have declared the crashed node down.
package struct CrashDetection {
    private struct Crash {
        let at: Instant
        /// For each node, true if it has been up since the crash and has not yet declared it.
        var isAwaited: [Bool]
        var awaited: Int
        var declared = 0
    }

    package private(set) var times = Histogram()
    /// The crashes that have not reached 99% yet, by node.
    private var open: [Int: Crash] = [:]

    package init() {}

    /// - Parameters:
    ///   - counts: false if the process was already unreachable, so that peers suspected it before the crash.
    ///   - others: whether each node is up.
    package mutating func crashed(_ node: Int, at now: Instant, counts: Bool, others: [Bool]) {
        for crashed in open.keys.sorted() { strike(node, from: crashed, at: now) }
        if counts { open[node] = Crash(at: now, isAwaited: others, awaited: others.count { $0 }) }
    }

    /// A node that restarts in time is never declared down, so its measurement is dropped.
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
