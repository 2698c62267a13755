import PatinaProtocol

/// The thresholds of health problems, from an agent's `[troubles]` section.
package struct HealthSettings: Hashable, Sendable {
    /// With less free space, the disk is nearly full.
    package var freeBytes: UInt64 = 256 << 20
    /// A disk that is forecast to be full within this time is reported. Zero disables the forecast.
    package var diskNotice = Duration.seconds(6 * 3_600)
    /// The tolerated replication lag.
    package var behind = Duration.seconds(60)
    /// How long a subscriber may stall or fall behind.
    package var subscriber = Duration.seconds(60)
    /// The tolerated clock step or skew.
    package var clock = Duration.seconds(2)
    /// How long a one-time event stays reported: a clock step, a write from the future, a repaired row.
    package var memory = Duration.seconds(600)
    /// The growth of smaller tables is ignored.
    package var tableRows: UInt64 = 1_000_000
    /// How long a table may grow continuously.
    package var tableGrowth = Duration.seconds(86_400)
    /// The tables that are expected to grow.
    package var growingTables: [String] = []

    package init() {}

    /// The interval between background samples.
    package var period: Duration { min(.seconds(3), max(.milliseconds(250), min(behind, memory, readingPeriod * 2) / 4)) }

    /// The intervals between samples of subscriptions, and of tables.
    package var readingPeriod: Duration { min(.seconds(30), max(.milliseconds(250), min(subscriber / 2, tablePeriod))) }
    var tablePeriod: Duration { tableGrowth / (Trend.parts * 4) }
}
