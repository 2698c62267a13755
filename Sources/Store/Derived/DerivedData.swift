import PatinaCore

/// The data that SQLite computed: generated columns, computed defaults (`UnwrittenCells`), the indexes on either, expression indexes,
/// partial indexes, and values that a column has converted to its type. It can go stale when SQLite changes.
///
/// Patina's own tables are left out, because they call no functions.
struct DerivedData {
    let indexes: [StoredIndex]
    /// The tables with generated columns or converted values, in order of name. Virtual columns count too, because the table may reject
    /// their new values.
    private(set) var tables: [String] = []

    var isEmpty: Bool { indexes.isEmpty && tables.isEmpty }

    init(_ connection: Connection) throws(StoreError) {
        indexes = try StoredIndex.all(connection).filter(\.isDerived)
        let converting =
            try connection.integer("SELECT count(*) FROM sqlite_schema WHERE name = '__patina_held'") == 0
            ? "" : "SELECT name FROM __patina_tables WHERE EXISTS (SELECT 1 FROM __patina_held WHERE table_id = id AND reason IS NULL)"
        let names = try connection.prepareUncached(
            """
            SELECT name FROM sqlite_schema AS t
            WHERE CASE WHEN type = 'table' AND rootpage > 0 AND \(Self.isOfApplication("name"))
            THEN name IN (\(converting)) OR EXISTS (SELECT 1 FROM pragma_table_xinfo(t.name) WHERE hidden > 1) END ORDER BY name
            """)
        while try names.step() { tables.append(names.text(0)) }
    }

    /// An SQL condition on the name of a table or index. A dropped table counts, because a revert brings it back as it is.
    fileprivate static func isOfApplication(_ name: String) -> String {
        "instr(replace(\(name), '\(Table.hiddenPrefix)', ''), '\(Table.reservedInfix)') = 0"
    }

    /// A sentence for each of these indexes that cannot be computed for some row. Writes nothing.
    static func failures(of indexes: [StoredIndex], _ connection: Connection) throws(StoreError) -> [String] {
        var sentences: [String] = []
        for index in indexes {
            guard let failure = try index.firstFailure(connection) else { continue }
            sentences.append(
                "index \(index.name) of table \(index.table) cannot be computed by SQLite \(SQLiteLibrary.version): \(failure)")
        }
        return sentences
    }
}

/// An index of the database, created either by CREATE INDEX or by a constraint.
struct StoredIndex {
    /// SQLite names the index of a constraint `sqlite_` followed by this prefix.
    static let constraintPrefix = "autoindex_"

    let name: String
    let table: String
    /// The statement that creates it. For a constraint, this creates an equivalent index whose name lacks `sqlite_`.
    var definition: String
    var origin = IndexShape.Origin.created
    /// True if the index's entries depend on SQL expressions or computed defaults.
    var isDerived = true

    /// The index's name after `Connection.convertUniqueConstraints`.
    var convertedName: String { origin == .created ? name : String(name.dropFirst("sqlite_".count)) }

    /// Nil if building the index evaluates no expression.
    var work: GuardedWork? { isDerived ? GuardedWork(deriving: definition, of: table) : nil }

    /// All indexes that have a b-tree of their own, in order of name.
    static func all(_ connection: Connection) throws(StoreError) -> [StoredIndex] {
        let rows = try connection.prepareUncached(
            """
            SELECT i.name, i.tbl_name, i.sql, l.origin, \(DerivedData.isOfApplication("i.name")) AND (l.partial OR EXISTS (
                SELECT 1 FROM pragma_index_xinfo(i.name) AS x
                WHERE x.key AND (x.cid = -2 OR x.cid IN (SELECT cid FROM pragma_table_xinfo(i.tbl_name) WHERE hidden > 1)))),
                \(DerivedData.isOfApplication("i.name"))
            FROM sqlite_schema AS i CROSS JOIN pragma_index_list(i.tbl_name) AS l WHERE i.type = 'index' AND l.name = i.name ORDER BY i.name
            """)
        let columns = try connection.prepareUncached("SELECT name, coll, \"desc\" FROM pragma_index_xinfo(?1) WHERE key ORDER BY seqno")
        let defaults = try connection.prepareUncached(
            "SELECT c.dflt_value FROM pragma_index_info(?1) AS x JOIN pragma_table_xinfo(?2) AS c USING (cid) WHERE c.pk = 0")
        var indexes: [StoredIndex] = []
        while try rows.step() {
            var index = StoredIndex(
                name: rows.text(0), table: rows.text(1), definition: rows.text(2),
                origin: IndexShape.Origin(rawValue: rows.text(3)) ?? .created, isDerived: rows.integer(4) != 0)
            if !index.isDerived, rows.integer(5) != 0 {
                // SQLite computes the default again whenever it reads a record that is older than the column.
                try defaults.bind(1, text: index.name)
                try defaults.bind(2, text: index.table)
                while try defaults.step() {
                    if !defaults.isNull(0), ColumnShape.isComputed(default: defaults.text(0)) { index.isDerived = true }
                }
            }
            if index.origin == .unique {
                try columns.bind(1, text: index.name)
                var terms: [String] = []
                while try columns.step() {
                    terms.append("\(quoted(columns.text(0))) COLLATE \(quoted(columns.text(1)))\(columns.integer(2) == 0 ? "" : " DESC")")
                }
                index.definition =
                    "CREATE UNIQUE INDEX \(quoted(index.convertedName)) ON \(quoted(index.table)) (\(terms.joined(separator: ", ")))"
            }
            indexes.append(index)
        }
        return indexes
    }

    /// Evaluates the index for each row. Describes the first row that raises an error; nil when none does.
    func firstFailure(_ connection: Connection) throws(StoreError) -> String? {
        guard let shape = try connection.shape(of: table) else { return nil }
        let (terms, condition) = expressions
        let values = terms.map { "CASE WHEN \(condition) THEN typeof(\($0)) END" }.joined(separator: ", ")
        return try connection.runForEachRow("SELECT \(values) FROM \(quoted(table))", of: shape, stopsAtFailure: true)
    }

    /// The indexed terms without their sort order, and the condition that selects the indexed rows.
    private var expressions: (terms: [String], condition: String) {
        let text = Array(definition.utf8)
        let (scanner, tokens) = (SQLScanner(text), SQLScanner.tokens(of: text))
        func source(_ part: ArraySlice<SQLScanner.Token>) -> String? {
            guard let first = part.first, let last = part.last else { return nil }
            return String(decoding: text[first.range.lowerBound..<last.range.upperBound], as: UTF8.self)
        }
        var (terms, start, depth): ([String], Int, Int) = ([], 0, 0)
        for (place, token) in tokens.enumerated() {
            if token.kind == .symbol(UInt8(ascii: "(")) {
                depth += 1
                if depth == 1 { start = place + 1 }
            }
            let closes = token.kind == .symbol(UInt8(ascii: ")"))
            if depth == 1, closes || token.kind == .symbol(UInt8(ascii: ",")) {
                var term = tokens[start..<place]
                if term.count > 1, let last = term.last, last.kind == .word, ["ASC", "DESC"].contains(scanner.text(of: last)) {
                    term = term.dropLast()
                }
                terms.append(source(term) ?? "NULL")
                start = place + 1
                if closes { break }
            }
            if closes { depth -= 1 }
        }
        // What follows the terms is WHERE and the condition.
        return (terms, source(tokens[start...].dropFirst().prefix { $0.kind != .symbol(UInt8(ascii: ";")) }) ?? "1")
    }
}

extension ColumnShape {
    var hasComputedDefault: Bool { defaultText.map(Self.isComputed) ?? false }

    /// False only for a default that is certain to have the same value in every SQLite: NULL, a 32-bit decimal integer, a blob, or a string
    /// that cannot be converted to a number.
    static func isComputed(default text: String) -> Bool {
        if folded(text) == "null" || Int32(text).map({ String($0) }) == text { return false }
        let tokens = SQLScanner.tokens(of: Array(text.utf8))
        guard tokens.count == 1 else { return true }
        let hasDigits = text.utf8.contains { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        return tokens[0].kind != .blob && (tokens[0].kind != .string || hasDigits)
    }
}

extension TableShape {
    /// Recomputing the generated columns and the `UnwrittenCells`.
    var derivedWork: GuardedWork { GuardedWork(deriving: sql, of: name) }
}

extension Connection {
    /// Compiles a statement about an object of the database, ignoring CHECK constraints. Nil when SQLite rejects the text: the object is
    /// gone, or needs a function or collation of another program.
    func prepareIfPossible(_ sql: String) throws(StoreError) -> PreparedStatement? {
        do { return try prepareForMerge(sql) } catch {
            guard error.isRefusedValue else { throw error }
            return nil
        }
    }

    /// A digest of the values of each of these columns.
    func digests(of columns: [String], in table: String) throws(StoreError) -> [Fingerprint] {
        guard !columns.isEmpty else { return [] }
        var hashers = columns.map { _ in Fingerprint.Hasher(seed: 0) }
        let rows = try prepareUncached("SELECT \(columns.map { quoted($0) }.joined(separator: ", ")) FROM \(quoted(table)) NOT INDEXED")
        var bytes: [UInt8] = []
        while try rows.step() {
            for place in columns.indices {
                bytes.removeAll(keepingCapacity: true)
                ValueCodec.append(rows.value(Int32(place)), to: &bytes)
                hashers[place].combine(bytes)
            }
        }
        return hashers.map { $0.finish() }
    }

    /// Runs a statement that lacks its WHERE clause once for each row. Describes the first row for which it fails; nil when none does.
    func runForEachRow(_ sql: String, of shape: TableShape, stopsAtFailure: Bool) throws(StoreError) -> String? {
        let keys = shape.keyColumns.map { quoted($0.name) }
        let identity = shape.isWithoutRowid ? keys : shape.rowidName.map { [$0] } ?? keys
        let shown = keys.isEmpty ? identity : keys
        let condition = identity.enumerated().map { "\($1) = ?\($0 + 1)" }.joined(separator: " AND ")
        guard let statement = try prepareIfPossible("\(sql) WHERE \(condition)") else { return nil }
        let columns = identity + shown.map { "substr(quote(\($0)), 1, 200)" }
        let rows = try prepareUncached("SELECT \(columns.joined(separator: ", ")) FROM \(quoted(shape.name)) NOT INDEXED")
        var failure: String?
        while failure == nil || !stopsAtFailure, try rows.step() {
            for place in identity.indices { try statement.bind(Int32(place + 1), rows.value(Int32(place))) }
            do throws(StoreError) { while try statement.step() {} } catch {
                guard error.isRefusedValue else { throw error }
                statement.reset()
                let key = shown.indices.map { "\(shown[$0]) = \(rows.text(Int32(identity.count + $0)))" }
                failure = failure ?? "the row with \(key.joined(separator: " AND ")) raises an error (\(error))"
            }
        }
        return failure
    }
}
