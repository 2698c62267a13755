import CSQLite
import PatinaCore

/// The audit log `__patina_writes`: which token changed how many rows of which table.
///
/// Entries are committed together with each local version. They contain no values and are not replicated.
struct WriteLog {
    static let table = Bookkeeping.writeLogTable
    /// After this many entries, twice as many of the oldest are considered for removal, so that an oversized log shrinks.
    static let pruningInterval: Int64 = 64

    struct Counts {
        /// The table's index in the catalog.
        let table: Int
        var inserted = 0
        var updated = 0
        var deleted = 0
    }

    let connection: Connection
    let lifetime: Duration
    let entryLimit: Int64

    static func exists(_ connection: Connection) throws(StoreError) -> Bool {
        try connection.integer("SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = '\(table)')") != 0
    }

    static func make(_ connection: Connection) throws(StoreError) {
        try connection.execute(
            """
            CREATE TABLE \(table) (
                id INTEGER PRIMARY KEY, at INTEGER NOT NULL, token TEXT NOT NULL, version INTEGER NOT NULL, table_name TEXT NOT NULL,
                inserted INTEGER NOT NULL, updated INTEGER NOT NULL, deleted INTEGER NOT NULL)
            """)
        try connection.makeGuards(table)
    }

    /// Empties the log in a backup, which another node will open.
    static func empty(_ connection: Connection) throws(StoreError) {
        if try exists(connection) { try connection.execute("DELETE FROM \(table)") }
    }

    /// The changes that were not rolled back, by table, in the order in which the tables were first changed.
    static func counts(of events: [CaptureBuffer.Event]) -> [Counts] {
        var (all, place, next): ([Counts], Int, Int) = ([], 0, 0)
        while next < events.count {
            let event = events[next]
            next += 1
            if case .undone(let count) = event.kind {
                next += Int(count)
                continue
            }
            if all.isEmpty || all[place].table != event.table {
                place = all.firstIndex { $0.table == event.table } ?? all.count
                if place == all.count { all.append(Counts(table: event.table)) }
            }
            switch event.kind {
            case .insert: all[place].inserted += 1
            case .update, .move: all[place].updated += 1
            case .delete: all[place].deleted += 1
            case .stamp, .undone: break
            }
        }
        return all
    }

    /// - Parameter now: milliseconds since 1970.
    func record(_ all: [Counts], of tables: [Table], by token: String, version: UInt64, now: Int64) throws(StoreError) {
        let insert = try connection.statement("INSERT INTO __patina_writes VALUES (NULL, ?1, ?2, ?3, ?4, ?5, ?6, ?7)")
        for counts in all {
            try insert.bind(1, now)
            try insert.bind(2, text: token)
            try insert.bind(3, version)
            try insert.bind(4, text: tables[counts.table].name)
            try insert.bind(5, counts.inserted)
            try insert.bind(6, counts.updated)
            try insert.bind(7, counts.deleted)
            try insert.run()
            let id = sqlite3_last_insert_rowid(connection.handle)
            if id % Self.pruningInterval == 0 { try prune(atMost: 2 * Int(Self.pruningInterval), now: now) }
        }
    }

    private static let isDue = "(at < ?1 OR id <= (SELECT max(id) FROM __patina_writes) - ?2)"

    private func bindBounds(to statement: PreparedStatement, now: Int64) throws(StoreError) {
        try statement.bind(1, now - lifetime.components.seconds * 1_000)
        try statement.bind(2, entryLimit)
    }

    /// Whether one of the `count` oldest entries is due for removal.
    func needsPruning(among count: Int, now: Int64) throws(StoreError) -> Bool {
        let oldest = try connection.statement(
            "SELECT 1 FROM (SELECT id, at FROM __patina_writes ORDER BY id LIMIT ?3) WHERE \(Self.isDue) LIMIT 1")
        try bindBounds(to: oldest, now: now)
        try oldest.bind(3, count)
        defer { oldest.reset() }
        return try oldest.step()
    }

    func prune(atMost count: Int, now: Int64) throws(StoreError) {
        let removal = try connection.statement(
            "DELETE FROM __patina_writes WHERE id IN (SELECT id FROM __patina_writes ORDER BY id LIMIT ?3) AND \(Self.isDue)")
        try bindBounds(to: removal, now: now)
        try removal.bind(3, count)
        try removal.run()
    }
}
