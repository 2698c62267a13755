/// A hybrid logical clock timestamp in NTP64 form: 32 bits of seconds since 1970, and 32 bits of fraction.
///
/// Timestamps order transactions for display and for tombstone GC. They play no part in conflict resolution. Source: Kulkarni et al.,
/// "Logical Physical Clocks", 2014. The NTP64 layout is that of Corrosion's `uhlc`, so tools that read timestamps keep working.
public struct HybridTimestamp: Hashable, Sendable, Comparable, CustomStringConvertible {
    public let ntp64: UInt64

    public init(ntp64: UInt64) { self.ntp64 = ntp64 }

    /// Converts nanoseconds since 1970. Earlier times become zero, and times after February 2106 become the last second that 32 bits can
    /// hold.
    public init(unixNanoseconds: Int64) {
        let nanoseconds = UInt64(max(0, unixNanoseconds))
        let seconds = min(nanoseconds / 1_000_000_000, UInt64(UInt32.max))
        let fraction = ((nanoseconds % 1_000_000_000) << 32) / 1_000_000_000
        self.init(ntp64: seconds << 32 | fraction)
    }

    /// Nanoseconds since 1970, rounded down to the fraction's precision (about 0.23 ns).
    public var unixNanoseconds: Int64 {
        Int64(ntp64 >> 32) * 1_000_000_000 + Int64(((ntp64 & 0xFFFF_FFFF) * 1_000_000_000) >> 32)
    }

    /// The last instant of this timestamp's second. It marks a transaction that was dated after a row instead of by its writer's clock.
    package var postdated: HybridTimestamp { HybridTimestamp(ntp64: ntp64 | 0xFFFF_FFFF) }

    public static let zero = HybridTimestamp(ntp64: 0)
    public static func < (left: HybridTimestamp, right: HybridTimestamp) -> Bool { left.ntp64 < right.ntp64 }
    public var description: String { "\(ntp64)" }
}

/// A hybrid logical clock. Its timestamps increase strictly and never fall behind those observed from other nodes.
public struct HybridClock: Sendable {
    /// How far a remote timestamp may run ahead of the local wall clock before it is refused.
    public let driftLimit: Duration
    public private(set) var last: HybridTimestamp = .zero

    public init(driftLimit: Duration = .milliseconds(300)) { self.driftLimit = driftLimit }

    /// Returns a timestamp close to `wall` (nanoseconds since 1970) and later than all earlier ones. It saturates at the maximum.
    public mutating func tick(wall: Int64) -> HybridTimestamp {
        let next = last.ntp64 == .max ? last : HybridTimestamp(ntp64: last.ntp64 + 1)
        last = max(HybridTimestamp(unixNanoseconds: wall), next)
        return last
    }

    /// Advances the clock to another node's timestamp. Ignores the timestamp and returns false if it is further ahead of `wall` than the
    /// drift limit, so that one bad clock cannot drag the others along.
    @discardableResult
    public mutating func observe(_ remote: HybridTimestamp, wall: Int64) -> Bool {
        guard remote > last else { return true }
        guard remote.unixNanoseconds - max(0, wall) <= driftLimit.nanoseconds else { return false }
        last = remote
        return true
    }
}
