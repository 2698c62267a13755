import PatinaProtocol

/// The wall clock of a machine: the time of the run, and how far it is off.
///
/// Not checked for races: it belongs to the thread of its simulation, as its `VirtualClock` does.
package final class WallClock: @unchecked Sendable {
    private let clock: VirtualClock
    private var offset: Int64
    /// Nanoseconds that it gains in a second of the run, and since when; in the order in which they began.
    private var drifts: [(strike: Int, partsPerMillion: Int, since: Instant)] = []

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

    package func step(by duration: Duration) { offset += duration.nanoseconds }

    func drift(by partsPerMillion: Int, strike: Int) { drifts.append((strike, partsPerMillion, clock.now)) }

    /// The clock is set right: what it gained is taken back at once.
    func endDrift(strike: Int) { drifts.removeAll { $0.strike == strike } }

    private func gained(_ partsPerMillion: Int, since: Instant) -> Int64 {
        (clock.now - since).nanoseconds / 1_000_000 * Int64(partsPerMillion)
    }
}
