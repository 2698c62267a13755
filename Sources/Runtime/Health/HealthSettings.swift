import PatinaProtocol

/// From where on something is a trouble: `[troubles]` of an agent.
package struct HealthSettings: Hashable, Sendable {
    /// With less room the disk is nearly full.
    package var freeBytes: UInt64 = 256 << 20
    /// A disk that will be full so soon is named; zero: none is.
    package var diskNotice = Duration.seconds(6 * 3_600)
    /// For so long the node may lack what it knows of.
    package var behind = Duration.seconds(60)
    /// For so long a listener may take nothing, or fall back.
    package var subscriber = Duration.seconds(60)
    /// By so much a clock may jump, or be ahead.
    package var clock = Duration.seconds(2)
    /// For so long what happened at a moment is named: a jump, a write from the future, a mended row.
    package var memory = Duration.seconds(600)
    /// Smaller tables may grow as they like.
    package var tableRows: UInt64 = 1_000_000
    /// For so long a table may grow without a break.
    package var tableGrowth = Duration.seconds(86_400)
    /// Those that are meant to grow.
    package var growingTables: [String] = []

    package init() {}

    /// Between two looks that nobody has asked for.
    var period: Duration { min(.seconds(3), max(.milliseconds(250), min(behind, memory, readingPeriod * 2) / 4)) }

    /// Between two looks at subscriptions, and at tables.
    var readingPeriod: Duration { min(.seconds(30), max(.milliseconds(250), min(subscriber / 2, tablePeriod))) }
    var tablePeriod: Duration { tableGrowth / (Trend.parts * 4) }
}
