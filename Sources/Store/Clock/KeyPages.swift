import PatinaCore

/// Stores the key list of a large version (the rows that it touched) in pages, so that serving a part of the version costs only as much as
/// that part.
///
/// A page lists the rows with sequence numbers from its `first` up to the next page's. A row whose writes are interleaved with others
/// appears in several pages. Instead of a list, the version's row then has a *head*: a zero byte, followed by the ids of the listed tables.
enum KeyPages {
    /// Rows of a page, at most.
    static let pageRows = 256
    /// Versions of more rows than this have pages.
    static let rowLimit = 1_024

    /// No table has this id.
    private static let marker: UInt8 = 0

    static func isHead(_ keys: [UInt8]) -> Bool { keys.first == marker }

    /// The tables that the pages list.
    static func tables(ofHead keys: [UInt8]) throws(MalformedInput) -> [Int64] {
        var reader = ByteReader(keys.dropFirst())
        var tables: [Int64] = []
        while !reader.isAtEnd { tables.append(Int64(bitPattern: try reader.readVarint())) }
        return tables
    }

    // MARK: Writing

    static func insert(_ connection: Connection, id: Int64, first: UInt64, keys: [UInt8]) throws(StoreError) {
        let insert = try connection.statement("INSERT OR REPLACE INTO __patina_key_pages VALUES (?1, ?2, ?3)")
        try insert.bind(1, id)
        try insert.bind(2, first)
        try insert.bind(3, blob: keys)
        try insert.run()
    }

    /// The head that a paged version stores instead of its list.
    static func head(_ tables: [Int64]) -> [UInt8] {
        var head: [UInt8] = [marker]
        for table in tables { appendVarint(UInt64(bitPattern: table), to: &head) }
        return head
    }

    /// Adds a row that could not exist here until now to its version's key list, or to the pages of its sequence numbers.
    ///
    /// The version is extended if the row's sequence numbers lie beyond its end. That happens when cloned nodes give two versions one
    /// number.
    /// - Parameter keys: a list of only that row.
    static func add(_ keys: [UInt8], to stored: StoredVersion, _ change: RowChange, _ connection: Connection) throws(StoreError) {
        let id = Bookkeeping.versionID(stored.site, stored.version)
        var sequences = change.cells.map(\.sequence) + (change.sentinel.map { [$0.sequence] } ?? [])
        sequences.sort()
        var stored = stored
        if let last = sequences.last, last > stored.lastSequence {
            stored.lastSequence = last
            let update = try connection.prepareUncached("UPDATE __patina_versions SET last_sequence = ?1 WHERE id = ?2")
            try update.bind(1, last)
            try update.bind(2, id)
            try update.run()
        }
        guard isHead(stored.keys) else {
            return try replace("__patina_versions SET keys = ?1 WHERE id = ?2", stored.keys + keys, id, connection)
        }
        var listed: UInt64 = 0
        for sequence in sequences where sequence >= listed {
            guard let page = try page(connection, stored, holding: sequence) else { continue }
            try replace(
                "__patina_key_pages SET keys = ?1 WHERE id = ?2 AND first = \(page.sequences.lowerBound)", page.keys + keys, id, connection)
            listed = page.sequences.upperBound + 1
        }
    }

    private static func replace(_ update: String, _ keys: [UInt8], _ id: Int64, _ connection: Connection) throws(StoreError) {
        let statement = try connection.prepareUncached("UPDATE \(update)")
        try statement.bind(1, blob: keys)
        try statement.bind(2, id)
        try statement.run()
    }

    static func delete(_ connection: Connection, id: Int64) throws(StoreError) {
        let statement = try connection.statement("DELETE FROM __patina_key_pages WHERE id = ?1")
        try statement.bind(1, id)
        try statement.run()
    }

    // MARK: Reading

    struct Page {
        /// The sequence numbers that the page covers.
        var sequences: ClosedRange<UInt64>
        var keys: [UInt8]
    }

    /// The page that holds the sequence number; nil when there is none.
    static func page(_ connection: Connection, _ stored: StoredVersion, holding sequence: UInt64) throws(StoreError) -> Page? {
        let statement = try connection.statement(
            """
            SELECT first, keys, (SELECT min(first) FROM __patina_key_pages WHERE id = ?1 AND first > ?2) FROM __patina_key_pages
            WHERE id = ?1 AND first <= ?2 ORDER BY first DESC LIMIT 1
            """)
        try statement.bind(1, Bookkeeping.versionID(stored.site, stored.version))
        try statement.bind(2, sequence)
        guard try statement.step() else { return nil }
        defer { statement.reset() }
        let last = statement.isNull(2) ? stored.lastSequence : statement.unsigned(2) - 1
        let first = statement.unsigned(0)
        guard first <= last else {
            throw .corrupt(message: "\(connection.name): a key page of version \(stored.version) of \(stored.actor) is damaged")
        }
        return Page(sequences: first...last, keys: statement.blob(1))
    }

    /// Calls `body` with every row that the version lists, pages included.
    static func forEachRow(
        _ connection: Connection, id: Int64, keys: [UInt8], in catalog: Catalog, _ body: (Int64, ListedRow) -> Void
    ) throws(StoreError) {
        do {
            guard isHead(keys) else { return try KeyList.forEach(keys, in: catalog, body) }
            _ = try tables(ofHead: keys)
            let pages = try connection.statement("SELECT keys FROM __patina_key_pages WHERE id = ?1 ORDER BY first")
            try pages.bind(1, id)
            defer { pages.reset() }
            while try pages.step() { try KeyList.forEach(pages.blob(0), in: catalog, body) }
        } catch let error as MalformedInput {
            throw .corrupt(message: error.reason)
        } catch let error as StoreError {
            throw error
        } catch {
            throw .corrupt(message: "a key list cannot be read")
        }
    }
}
