import PatinaProtocol

/// The wall clock of a simulated host: virtual time plus the host's skew and drift.
///
/// `Sendable` is unchecked because a simulation runs on one thread.
package final class WallClock: @unchecked Sendable {
    private let clock: VirtualClock
    private var offset: Int64
    /// The active drifts, in the order in which they began.
    private var drifts: [(firing: Int, partsPerMillion: Int, since: Instant)] = []

    package init(clock: VirtualClock, skew: Duration) {
        self.clock = clock
        offset = skew.nanoseconds
    }

    /// Nanoseconds since 1970.
    package var nanoseconds: Int64 {
        var result = VirtualClock.epochNanoseconds + clock.now.nanoseconds + offset
        for drift in drifts { result += gained(drift.partsPerMillion, since: drift.since) }
        return result
    }

    var seconds: Int { Int(nanoseconds / 1_000_000_000) }

    package func step(by duration: Duration) { offset += duration.nanoseconds }

    func drift(by partsPerMillion: Int, firing: Int) { drifts.append((firing, partsPerMillion, clock.now)) }

    /// Ends a drift and immediately removes the error that it has accumulated.
    func endDrift(firing: Int) { drifts.removeAll { $0.firing == firing } }

    private func gained(_ partsPerMillion: Int, since: Instant) -> Int64 {
        (clock.now - since).nanoseconds / 1_000_000 * Int64(partsPerMillion)
    }
}
