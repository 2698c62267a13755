/// Limits the bytes of a bulk transfer that are in flight, so that it fills its path without building a queue in front of other traffic.
///
/// The window doubles with every round trip while the delay stays near the lowest one seen, and shrinks by a quarter per round trip
/// otherwise. Loss-based congestion control alone fills the buffer of a slow link, which then delays probes and small writes by seconds.
///
/// Source: the idea and the target delay are those of LEDBAT (RFC 6817).
package struct DelayWindow: Sendable {
    /// The queueing delay that a transfer may cause.
    static let target = Duration.milliseconds(100)
    static let minimum = 4 << 10
    static let maximum = 4 << 20

    package private(set) var bytes = 12 << 10
    private var baseDelay: Duration?
    /// The bytes that were delivered late although the transfer had almost nothing in flight.
    private var lateAtMinimum = 0

    package init() {}

    /// Records that `count` of the `inFlight` bytes have completed a round trip of `delay`.
    package mutating func delivered(_ count: Int, of inFlight: Int, after delay: Duration) {
        let base = min(baseDelay ?? delay, delay)
        baseDelay = base
        guard delay - base > Self.target else {
            lateAtMinimum = 0
            // A window that the transfer does not fill has not been tested.
            if 2 * inFlight >= bytes { bytes = min(bytes + count, Self.maximum) }
            return
        }
        bytes = max(bytes - count / 4, Self.minimum)
        lateAtMinimum = bytes == Self.minimum && inFlight <= 2 * Self.minimum ? lateAtMinimum + count : 0
        // This transfer does not cause the delay. The path has changed, or other traffic fills it and must not starve the transfer.
        if lateAtMinimum >= 4 * Self.minimum { (baseDelay, lateAtMinimum) = (delay, 0) }
    }
}
