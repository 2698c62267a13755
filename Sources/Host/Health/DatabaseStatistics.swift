import PatinaProtocol

/// Statistics of a node's tables and subscriptions. They are costly to collect, so they are an optional section of `TelemetrySnapshot`.
package struct DatabaseStatistics: Hashable, Sendable {
    package struct Table: Hashable, Sendable {
        package var name: String
        /// Nil until the rows have been counted.
        package var rows: UInt64?
        /// Size on disk, including indexes and clocks; nil until it has been measured.
        package var bytes: UInt64?
        /// Rows changed by local or remote writes since the node started.
        package var changes: UInt64 = 0
        /// Over the last minute.
        package var changesPerSecond = 0.0
        package var lastWriter: ActorID?
        /// Milliseconds since 1970.
        package var lastWritten: Int64?
        /// Cells written locally, and remote cells that won the merge, since the node started. A deletion counts as one cell.
        package var localCells: UInt64 = 0
        package var remoteCells: UInt64 = 0
        /// Remote rows with a cell that was written concurrently with the local value, whichever side won.
        package var conflicts: UInt64 = 0

        package init(name: String) { self.name = name }
    }

    package struct Subscription: Hashable, Sendable {
        package var id: String
        package var sql: String
        /// Every table that the query may read; empty if that is not known.
        package var tables: [String] = []
        package var listeners = 0
        package var rows: UInt64 = 0
        /// CPU time spent keeping the result up to date since the node started.
        package var cost = Duration.zero
        /// The changes queued for the slowest client, and how long that client has not read any.
        package var backlog: UInt64 = 0
        package var stalled = Duration.zero

        package init(id: String, sql: String) {
            self.id = id
            self.sql = sql
        }
    }

    /// The replicated tables, sorted by name.
    package var tables: [Table] = []
    /// The most expensive first.
    package var subscriptions: [Subscription] = []
    package var databaseBytes: UInt64 = 0
    package var logBytes: UInt64 = 0
    /// CPU time of all subscriptions since the node started, including those that have ended.
    package var subscriptionCost = Duration.zero
    /// How often an audit found and repaired a wrong subscription result.
    package var subscriptionRepairs = 0
    /// Memory used by subscription results.
    package var resultBytes: UInt64 = 0
    /// The number of clients subscribed to a table's updates, and to the feed of all changes.
    package var tableSubscribers = 0
    package var changeSubscribers = 0

    package init() {}
}
