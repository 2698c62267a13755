import PatinaCore

/// The time of a local transaction as a column version, for tables in which the latest write wins (`StoreOptions.latestWriteWins`).
///
/// The merge rule prefers the greater column version, so it needs no change, and nodes without the setting merge such cells correctly.
struct WriteStamp {
    /// Milliseconds since 1970 times 1,024, plus the microseconds within the millisecond. It is always below `CellRun.versionLimit`.
    let columnVersion: UInt64

    /// - Parameters:
    ///   - clock: the node's hybrid clock, which is ahead of `wall` if the node has seen a write from a slightly faster clock.
    ///   - wall: nanoseconds since 1970.
    init(_ clock: HybridClock, wall: Int64) {
        // The hybrid clock never goes back. Without the cap, a wall clock that was once set far ahead would win long after its correction.
        let lead = min(max(clock.last.unixNanoseconds - max(0, wall), 0), clock.driftLimit.nanoseconds)
        let microseconds = (UInt64(max(0, wall)) + UInt64(lead)) / 1_000
        columnVersion = microseconds / 1_000 * 1_024 + microseconds % 1_000
    }
}
