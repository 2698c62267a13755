import PatinaCore

extension Store {
    /// The replicated tables, and their columns outside of the key as `table.column`.
    public var tableAndColumnNames: [String] {
        catalog.tables.filter { $0.name != PauseSwitches.table }.flatMap { table in
            [table.name] + table.columns.map { "\(table.name).\($0.name)" }
        }
    }

    /// What schema files or other nodes say is dropped, and what is not here; named as in `tableAndColumnNames`. What others write to it
    /// is left out.
    package var forgoneNames: [String] {
        catalog.dropped.filter { !catalog.has($0) }.sorted().map { $0.column.isEmpty ? $0.table : "\($0.table).\($0.column)" }
    }

    /// The versions that may lack what they wrote to a table, or to a column of it, because that was dropped here or where they came from.
    package func versionsLacking(_ table: String, column: String?) throws(StoreError) -> [ActorID: IntervalSet] {
        let statement = try connection.prepareUncached(
            """
            SELECT t.site, t.first, t.last FROM __patina_dropped AS d JOIN __patina_thin AS t ON t.dropped = d.id
            WHERE d.table_name = ?1 COLLATE NOCASE AND d.column_name COLLATE NOCASE IN ('', ?2)
            """)
        try statement.bind(1, text: table)
        try statement.bind(2, text: column ?? "")
        var lacking: [ActorID: IntervalSet] = [:]
        while try statement.step() {
            lacking[replica.sites.actors[Int(statement.integer(0))], default: IntervalSet()].insert(
                statement.unsigned(1)...statement.unsigned(2))
        }
        return lacking
    }

    /// A digest of all rows of all replicated tables: equal for equal contents, whatever the order of rows, columns and clocks.
    public func contentFingerprint() throws(StoreError) -> Fingerprint {
        try checkUsable()
        return try catalog.contentFingerprint(connection)
    }

    /// Checks that rows, clocks and bookkeeping agree. Returns a sentence for each violation; none when the database is sound.
    ///
    /// Costs a pass over everything. Checked: SQLite's own structures; each live row has one readable clock of its own key, each clock
    /// a row; no key is both live and deleted; causal lengths are odd for live rows and even for tombstones; whatever a clock names is
    /// a complete version whose row lists it, within its sequence numbers; versions with rows are complete; complete ranges and
    /// buffered chunks are what the ledger says; no chunk of a complete version is left; the unfolded clocks in memory are those on disk;
    /// what is held beside the tables is of columns and versions that there are, and counted. A CHECK that merged rows do not fulfil is no
    /// violation.
    public func verify() throws(StoreError) -> [String] {
        let verifier = try verified()
        return verifier.violations + verifier.failingExpressions
    }

    func verified() throws(StoreError) -> Verifier {
        try checkUsable()
        try writePostponedRanges()
        var verifier = Verifier(
            CheckedDatabase(
                connection: connection, catalog: catalog, sites: replica.sites, overlay: replica.overlay, ledger: ledger,
                waiting: backlog.waiting),
            progress: { _, _ in })
        try verifier.run()
        return verifier
    }

    /// Rows that were written since the store was opened, of its own tables too.
    package var writtenRows: Int64 { connection.writtenRows }
}

/// What a store was like when it was verified: equal as long as nobody has written anything since, the store or another program.
package struct VerifiedState: Equatable {
    private let rows: Int64
    private let foreign: Int64
    private let ledger: Fingerprint

    /// Nil when the database cannot be read.
    package init?(_ store: Store) {
        guard let foreign = try? store.connection.dataVersion() else { return nil }
        self.foreign = foreign
        rows = store.connection.writtenRows
        ledger = store.ledger.fingerprint
    }
}
