import PatinaProtocol

/// What a node holds and what its clients cost, at one moment: more than `TelemetrySnapshot`, and dearer to ask for.
package struct DatabaseStatistics: Hashable, Sendable {
    package struct Table: Hashable, Sendable {
        package var name: String
        /// Nil until they were counted.
        package var rows: UInt64?
        /// On the disk, with indexes and clocks; nil until that was measured.
        package var bytes: UInt64?
        /// Rows that were changed since the start, here or elsewhere.
        package var changes: UInt64 = 0
        /// Over the last minute.
        package var changesPerSecond = 0.0
        package var lastWriter: ActorID?
        /// Milliseconds since 1970.
        package var lastWritten: Int64?
        /// Cells that were written here, and cells of others that won here, since the start. A deletion counts as one.
        package var localCells: UInt64 = 0
        package var remoteCells: UInt64 = 0
        /// Rows of others with a cell that lost against, or overrode, another value that was written without knowledge of it.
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
        /// What keeping it up to date has taken since the start.
        package var cost = Duration.zero
        /// Changes that its slowest listener has yet to take, and for how long that one has taken nothing.
        package var backlog: UInt64 = 0
        package var stalled = Duration.zero

        package init(id: String, sql: String) {
            self.id = id
            self.sql = sql
        }
    }

    /// The replicated ones, by name.
    package var tables: [Table] = []
    /// The dearest first.
    package var subscriptions: [Subscription] = []
    package var databaseBytes: UInt64 = 0
    package var logBytes: UInt64 = 0
    /// Of all subscriptions since the start, those that are gone included.
    package var subscriptionCost = Duration.zero
    /// Memory that their results take.
    package var resultBytes: UInt64 = 0
    /// Clients that follow the keys of a table, and those that follow all changes.
    package var tableFollowers = 0
    package var changeFollowers = 0

    package init() {}
}
