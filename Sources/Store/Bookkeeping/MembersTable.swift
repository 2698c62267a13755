import PatinaCore

/// Maintains `__patina_members`, which exposes the node's view of the membership to queries. The table is not replicated.
///
/// A member gets its row when the running node first learns of it. The rows of the previous run are kept only with
/// `StoreOptions.remembersCluster`.
enum MembersTable {
    static let definition = create("CREATE TABLE")
    /// For a read-only connection to a database of an older format.
    static let temporary = create("CREATE TEMP TABLE")

    private static func create(_ verb: String) -> String {
        """
        \(verb) __patina_members (actor BLOB NOT NULL PRIMARY KEY, address TEXT NOT NULL, generation INTEGER NOT NULL, host TEXT,
            region TEXT, state TEXT NOT NULL, since INTEGER NOT NULL, rtt_class INTEGER) WITHOUT ROWID
        """
    }

    /// Removes all rows, since the previous run's view is out of date.
    static func empty(_ connection: Connection) throws(StoreError) { try connection.execute("DELETE FROM __patina_members") }

    /// Keeps the previous run's rows. This node is alive, and the members that were alive are suspected until the node hears of them.
    ///
    /// - Parameter now: milliseconds since 1970.
    static func reopen(_ connection: Connection, now: Int64) throws(StoreError) {
        try connection.execute(
            """
            UPDATE __patina_members SET state = iif(actor = (\(SiteTable.ownActor)), 'alive', 'suspect'), since = \(now), rtt_class = NULL
            WHERE state IN ('alive', 'suspect') OR actor = (\(SiteTable.ownActor))
            """)
    }

    /// All rows, each with its `since`. Of the attributes they have only the host and the region.
    static func read(_ connection: Connection) throws(StoreError) -> [(row: MemberChanges.Row, since: Int64)] {
        let rows = try connection.prepareUncached("SELECT actor, address, generation, host, region, state, since FROM __patina_members")
        var found: [(row: MemberChanges.Row, since: Int64)] = []
        while try rows.step() {
            guard let actor = ActorID(bytes: rows.bytes(0)), let address = Address(rows.text(1)),
                let state = Member.State.allCases.first(where: { name(of: $0) == rows.text(5) })
            else { continue }
            let attributes = MemberAttributes(host: rows.isNull(3) ? nil : rows.text(3), region: rows.isNull(4) ? nil : rows.text(4))
            let record = MemberRecord(actor: actor, address: address, generation: rows.unsigned(2))
            found.append((MemberChanges.Row(record: record, state: state, attributes: attributes, roundTripClass: nil), rows.integer(6)))
        }
        return found
    }

    /// Replaces the rows of `target` with those of `source`.
    static func copy(from source: Connection, to target: Connection) throws(StoreError) {
        try empty(target)
        let rows = try source.prepareUncached("SELECT * FROM __patina_members ORDER BY actor")
        let put = try target.prepareUncached("INSERT INTO __patina_members VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)")
        while try rows.step() {
            for column in 0..<rows.columnCount { try put.bind(column + 1, rows.value(column)) }
            try put.run()
        }
    }

    /// - Parameter now: milliseconds since 1970.
    static func write(_ changes: MemberChanges, to connection: Connection, now: Int64) throws(StoreError) {
        let delete = try connection.statement("DELETE FROM __patina_members WHERE actor = ?1")
        for actor in changes.forgotten {
            try delete.bind(1, blob: actor.bytes)
            try delete.run()
        }
        // An unchanged row is not written. Host and region are kept while a restarted member has not announced its own (?9).
        let put = try connection.statement(
            """
            INSERT INTO __patina_members VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
            ON CONFLICT (actor) DO UPDATE SET address = excluded.address, generation = excluded.generation,
                host = CASE WHEN ?9 THEN excluded.host ELSE host END, region = CASE WHEN ?9 THEN excluded.region ELSE region END,
                state = excluded.state, since = CASE WHEN state = excluded.state THEN since ELSE excluded.since END,
                rtt_class = excluded.rtt_class
            WHERE address IS NOT excluded.address OR generation IS NOT excluded.generation OR state IS NOT excluded.state
                OR rtt_class IS NOT excluded.rtt_class OR (?9 AND (host IS NOT excluded.host OR region IS NOT excluded.region))
            """)
        for row in changes.rows {
            try put.bind(1, blob: row.record.actor.bytes)
            try put.bind(2, text: row.record.address.description)
            try put.bind(3, row.record.generation)
            try bind(row.attributes.host, to: 4, of: put)
            try bind(row.attributes.region, to: 5, of: put)
            try put.bind(6, text: name(of: row.state))
            try put.bind(7, now)
            if let roundTripClass = row.roundTripClass { try put.bind(8, Int64(roundTripClass)) } else { try put.bind(8, .null) }
            try put.bind(9, Int64(row.attributes.isEmpty ? 0 : 1))
            try put.run()
        }
    }

    private static func bind(_ text: String?, to place: Int32, of statement: PreparedStatement) throws(StoreError) {
        if let text { try statement.bind(place, text: text) } else { try statement.bind(place, .null) }
    }

    private static func name(of state: Member.State) -> String {
        switch state {
        case .alive: "alive"
        case .suspect: "suspect"
        case .down: "down"
        case .left: "left"
        }
    }
}
