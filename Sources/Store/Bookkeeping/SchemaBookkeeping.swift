import PatinaCore

/// The SQL for Patina's own tables that record column numbers, dropped tables and columns, deferred versions and clean-up jobs. See
/// `docs/guides/schemas.md`.
enum SchemaBookkeeping {
    static let tables = [
        // The numbers by which clock records refer to columns. They are never reused. A dropped column's name is NULL.
        """
        CREATE TABLE __patina_columns (table_id INTEGER NOT NULL, number INTEGER NOT NULL, name TEXT,
            PRIMARY KEY (table_id, number)) WITHOUT ROWID
        """,
        // Tables and columns that were dropped here or on a peer. `column_name` is empty for a whole table. While `active` is set, incoming
        // changes to it are discarded. It is 2 if the shared schema has removed the name for good.
        """
        CREATE TABLE __patina_dropped (id INTEGER PRIMARY KEY AUTOINCREMENT, table_name TEXT NOT NULL, column_name TEXT NOT NULL,
            active INTEGER NOT NULL, UNIQUE (table_name, column_name))
        """,
        // Thin versions, which may lack cells of a dropped table or column. A positive `table_id` restricts this to versions that list rows
        // of that table. 0 means all versions in the range. So does -1, for a name that was not dropped here.
        """
        CREATE TABLE __patina_thin (dropped INTEGER NOT NULL, site INTEGER NOT NULL, table_id INTEGER NOT NULL, first INTEGER NOT NULL,
            last INTEGER NOT NULL, PRIMARY KEY (dropped, site, table_id, first)) WITHOUT ROWID
        """,
        // Deferred versions: their chunks are in __patina_chunks because they do not fit the schema.
        """
        CREATE TABLE __patina_waiting (site INTEGER NOT NULL, version INTEGER NOT NULL, bytes INTEGER NOT NULL,
            PRIMARY KEY (site, version)) WITHOUT ROWID
        """,
        // Background clean-up jobs (`CleanupKind`). `cursor` is the position at which a job resumes.
        """
        CREATE TABLE __patina_cleanup (id INTEGER PRIMARY KEY AUTOINCREMENT, kind INTEGER NOT NULL, name TEXT NOT NULL, cursor BLOB)
        """,
    ]

    /// A special table id for versions that lack cells of an existing column because no peer had them. An audit fetches the cells if a node
    /// that has them appears.
    static let lackingFromOthers: Int64 = -1

    /// A special table id for versions whose rows are missing because another program dropped the table.
    static func lackingByAccident(_ table: Int64) -> Int64 { -1 - table }

    // MARK: Column numbers

    /// The columns of a table by number; nil for those that were dropped.
    static func readColumns(_ connection: Connection, table: Int64) throws(StoreError) -> [String?] {
        let statement = try connection.statement("SELECT number, name FROM __patina_columns WHERE table_id = ?1 ORDER BY number")
        try statement.bind(1, table)
        var names: [String?] = []
        while try statement.step() {
            guard statement.integer(0) == Int64(names.count) else {
                throw .corrupt(message: "\(connection.name): the numbers of the columns of table \(table) have a gap")
            }
            names.append(statement.isNull(1) ? nil : statement.text(1))
        }
        return names
    }

    /// Assigns numbers to new columns. For dropped columns it clears the name and deletes the held values.
    static func registerColumns(_ connection: Connection, table: Int64, _ present: [String]) throws(StoreError) {
        let known = try readColumns(connection, table: table).map { $0.map(folded) }
        let wanted = BytewiseSet(present.map(folded))
        for (number, name) in known.enumerated() {
            guard let name, !wanted.contains(name) else { continue }
            for sql in [
                "UPDATE __patina_columns SET name = NULL WHERE table_id = ?1 AND number = ?2",
                "DELETE FROM __patina_held WHERE table_id = ?1 AND number = ?2",
            ] {
                let retire = try connection.prepareUncached(sql)
                try retire.bind(1, table)
                try retire.bind(2, number)
                try retire.run()
            }
        }
        var next = known.count
        let registered = BytewiseSet(known.compactMap(\.self))
        for name in present where !registered.contains(folded(name)) {
            let insert = try connection.statement("INSERT INTO __patina_columns VALUES (?1, ?2, ?3)")
            try insert.bind(1, table)
            try insert.bind(2, next)
            try insert.bind(3, text: name)
            try insert.run()
            next += 1
        }
    }

    // MARK: Dropped names

    private static let isNamed = "table_name = ?1 COLLATE NOCASE AND column_name = ?2 COLLATE NOCASE"

    /// Records that a table or column is dropped, and returns the record's id.
    /// - Parameter active: incoming changes to it are discarded from now on. False leaves that setting unchanged.
    static func noteDropped(_ connection: Connection, _ name: DroppedName, active: Bool = true) throws(StoreError) -> Int64 {
        // The name may already be recorded in another letter case.
        for sql in [
            "UPDATE __patina_dropped SET active = max(active, ?3) WHERE \(isNamed) RETURNING id",
            "INSERT INTO __patina_dropped (table_name, column_name, active) VALUES (?1, ?2, ?3) RETURNING id",
        ] {
            let statement = try connection.statement(sql)
            try statement.bind(1, text: name.table)
            try statement.bind(2, text: name.column)
            try statement.bind(3, active ? 1 : 0)
            var id: Int64?
            while try statement.step() { id = id ?? statement.integer(0) }
            if let id { return id }
        }
        throw .corrupt(message: "\(connection.name): cannot record a dropped column")
    }

    /// Records that the shared schema has removed a table or column, which no node will ever have again.
    static func noteRemoved(_ connection: Connection, _ name: DroppedName) throws(StoreError) {
        try connection.execute("UPDATE __patina_dropped SET active = 2 WHERE id = \(try noteDropped(connection, name))")
    }

    /// Records that a table or column of this name exists again, so that incoming changes to it are merged.
    static func revive(_ connection: Connection, _ name: DroppedName) throws(StoreError) {
        let update = try connection.statement("UPDATE __patina_dropped SET active = 0 WHERE \(isNamed)")
        try update.bind(1, text: name.table)
        try update.bind(2, text: name.column)
        try update.run()
    }

    /// Records that versions may lack cells of a dropped table or column.
    static func addThin(
        _ connection: Connection, dropped: Int64, site: Int, _ versions: ClosedRange<UInt64>, table: Int64
    ) throws(StoreError) {
        var (first, last) = (versions.lowerBound, versions.upperBound)
        let neighbours = try connection.statement(
            """
            SELECT first, last FROM __patina_thin WHERE dropped = ?1 AND site = ?2 AND table_id = ?3 AND first <= ?4
            ORDER BY first DESC LIMIT 2
            """)
        try neighbours.bind(1, dropped)
        try neighbours.bind(2, site)
        try neighbours.bind(3, table)
        try neighbours.bind(4, last + 1)
        var swallowed: [UInt64] = []
        while try neighbours.step() {
            guard neighbours.unsigned(1) + 1 >= first else { continue }
            swallowed.append(neighbours.unsigned(0))
            last = max(last, neighbours.unsigned(1))
        }
        for start in swallowed {
            let delete = try connection.statement(
                "DELETE FROM __patina_thin WHERE dropped = ?1 AND site = ?2 AND table_id = ?3 AND first = ?4")
            try delete.bind(1, dropped)
            try delete.bind(2, site)
            try delete.bind(3, table)
            try delete.bind(4, start)
            try delete.run()
            first = min(first, start)
        }
        let insert = try connection.statement("INSERT OR REPLACE INTO __patina_thin VALUES (?1, ?2, ?3, ?4, ?5)")
        try insert.bind(1, dropped)
        try insert.bind(2, site)
        try insert.bind(3, table)
        try insert.bind(4, first)
        try insert.bind(5, last)
        try insert.run()
    }

    /// - Parameter onlyRemoved: only the names that the shared schema has removed.
    static func readDropped(_ connection: Connection, onlyRemoved: Bool = false) throws(StoreError) -> Set<DroppedName> {
        let names = try connection.statement("SELECT table_name, column_name FROM __patina_dropped WHERE active >= ?1")
        try names.bind(1, onlyRemoved ? 2 : 1)
        var dropped = Set<DroppedName>()
        while try names.step() { dropped.insert(DroppedName(table: names.text(0), column: names.text(1))) }
        return dropped
    }

    // MARK: Deferred versions

    static func readDeferredTotals(_ connection: Connection) throws(StoreError) -> DeferredTotals {
        let statement = try connection.statement("SELECT count(*), coalesce(sum(bytes), 0) FROM __patina_waiting")
        var totals = DeferredTotals()
        while try statement.step() { totals = DeferredTotals(versions: Int(statement.integer(0)), bytes: Int(statement.integer(1))) }
        return totals
    }

    /// The stored size of a deferred version; nil when the version is not deferred.
    static func waitingBytes(_ connection: Connection, site: Int, version: UInt64) throws(StoreError) -> Int? {
        let statement = try connection.statement("SELECT bytes FROM __patina_waiting WHERE site = ?1 AND version = ?2")
        try statement.bind(1, site)
        try statement.bind(2, version)
        guard try statement.step() else { return nil }
        defer { statement.reset() }
        return Int(statement.integer(0))
    }

    static func setDeferred(_ connection: Connection, site: Int, version: UInt64, bytes: Int) throws(StoreError) {
        let statement = try connection.statement("INSERT OR REPLACE INTO __patina_waiting VALUES (?1, ?2, ?3)")
        try statement.bind(1, site)
        try statement.bind(2, version)
        try statement.bind(3, bytes)
        try statement.run()
    }

    /// Returns the totals of the deleted entries.
    static func deleteDeferred(_ connection: Connection, site: Int, _ versions: ClosedRange<UInt64>) throws(StoreError) -> DeferredTotals {
        let statement = try connection.statement(
            "DELETE FROM __patina_waiting WHERE site = ?1 AND version BETWEEN ?2 AND ?3 RETURNING bytes")
        try statement.bind(1, site)
        try statement.bind(2, Int64(clamping: versions.lowerBound))
        try statement.bind(3, Int64(clamping: versions.upperBound))
        var gone = DeferredTotals()
        while try statement.step() { gone = DeferredTotals(versions: gone.versions + 1, bytes: gone.bytes + Int(statement.integer(0))) }
        return gone
    }

    // MARK: Clean-up

    static func addCleanup(_ connection: Connection, kind: CleanupKind, name: String) throws(StoreError) {
        let insert = try connection.prepareUncached("INSERT INTO __patina_cleanup (kind, name) VALUES (?1, ?2)")
        try insert.bind(1, Int64(kind.rawValue))
        try insert.bind(2, text: name)
        try insert.run()
    }
}

/// The kinds of background jobs in `__patina_cleanup`, which `SchemaCleanup` runs.
enum CleanupKind: Int {
    /// Deletes the rows of a discarded table, and then drops it.
    case emptyTable = 0
    /// Removes the cells of dropped columns from a table's clock records.
    case sweepClocks = 1
    /// Looks for the rows that tombstones with a `HashedKey` refer to.
    case findDeletedRows = 2
}

/// The name of a dropped table or column. Like SQLite's identifiers, it compares without regard to ASCII case.
struct DroppedName: Hashable, Comparable {
    var table: String
    /// Empty for the whole table.
    var column = ""

    private var key: (Bytewise<String>, Bytewise<String>) { (Bytewise(folded(table)), Bytewise(folded(column))) }

    static func == (left: DroppedName, right: DroppedName) -> Bool { left.key == right.key }
    static func < (left: DroppedName, right: DroppedName) -> Bool { left.key < right.key }

    func hash(into hasher: inout Hasher) {
        hasher.combine(folded(table))
        hasher.combine(folded(column))
    }
}

/// The number and total size of the deferred versions.
struct DeferredTotals: Hashable {
    var versions = 0
    var bytes = 0
}
