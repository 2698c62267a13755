import PatinaProtocol

/// What every node of a run wrote, as it left the writer, and by it what the tables must hold in the end. Behind `matches-oracle`.
///
/// The content of the versions is taken from their chunks; what follows from them is said by `OracleRule`, which shares no code with the
/// merge. That statements become the right versions is not looked at here: the property tests of the store do that.
package struct OracleLog {
    private struct Table {
        let name: String
        var columns: [String]
    }

    private var tables: [Table] = []
    /// Writers in the order in which they first wrote.
    private var actors: [ActorID] = []
    private var written: [[UInt64: [OracleEvent]]] = []
    var mutation: OracleMutation?
    /// How long nodes remember deletions; nil: for ever.
    var tombstoneRetention: Duration?

    /// Notes a version that was committed.
    ///
    /// - Parameter again: copies of a machine may give out a number twice, and both count: what stands of them has other numbers later,
    ///   and those win. Otherwise the last one counts.
    package mutating func record(actor: ActorID, version: UInt64, chunks: [Chunk], again: Bool = false) throws(MalformedInput) {
        var events: [OracleEvent] = []
        let writer = index(of: actor)
        for chunk in chunks {
            let changeset = try ChangesetCodec.decode(chunk.body)
            for row in changeset.rows {
                let table = index(ofTable: changeset.tables[row.table].name)
                let names = changeset.tables[row.table].columns
                let name = OracleRowName(table: table, key: try PackedKey.decode(row.key))
                let cells = row.cells.map { cell in
                    OracleEvent.Cell(
                        column: index(ofColumn: names[cell.column], table), columnVersion: cell.columnVersion, sequence: cell.sequence,
                        value: cell.value)
                }
                var event = OracleEvent(
                    row: name, writer: writer, version: version, length: row.causalLength, sentinel: row.sentinel?.sequence, cells: cells)
                event.written = chunk.timestamp.unixNanoseconds
                events.append(event)
            }
        }
        written[writer][version] = (again ? written[writer][version] ?? [] : []) + events
    }

    /// Whether the version was recorded.
    func knows(_ actor: ActorID, _ version: UInt64) -> Bool {
        guard let writer = actors.firstIndex(of: actor) else { return false }
        return written[writer][version] != nil
    }

    private mutating func index(of actor: ActorID) -> Int {
        if let index = actors.firstIndex(of: actor) { return index }
        actors.append(actor)
        written.append([:])
        return actors.count - 1
    }

    private mutating func index(ofTable name: String) -> Int {
        if let index = tables.firstIndex(where: { $0.name == name }) { return index }
        tables.append(Table(name: name, columns: []))
        return tables.count - 1
    }

    private mutating func index(ofColumn name: String, _ table: Int) -> Int {
        if let index = tables[table].columns.firstIndex(of: name) { return index }
        tables[table].columns.append(name)
        return tables[table].columns.count - 1
    }

    /// The rows that exist once these versions are known, by table and key.
    ///
    /// - Parameter known: complete versions by actor. All that they depend on must be among them.
    package func outcome(known: (ActorID) -> IntervalSet) -> Outcome {
        // Half of the retention: see docs/internals/tombstones.md.
        let reach = tombstoneRetention.map { ($0 / 2).nanoseconds }
        let rule = OracleRule(ranks: actors.map { actor in actors.count { $0 < actor } }, mutation: mutation, reach: reach)
        var byRow: [OracleRowName: [OracleEvent]] = [:]
        var names: [OracleRowName] = []
        for (writer, actor) in actors.enumerated() {
            for range in known(actor).ranges {
                for version in range {
                    for event in written[writer][version] ?? [] {
                        if byRow[event.row] == nil { names.append(event.row) }
                        byRow[event.row, default: []].append(event)
                    }
                }
            }
        }
        var outcome = Outcome(tables: tables.map { Outcome.Table(name: $0.name, columns: $0.columns, keys: [], rows: [:], writes: [:]) })
        for name in names {
            let events = byRow[name] ?? []
            outcome.tables[name.table].writes[name.key] = events.map { event in
                Outcome.Write(actor: actors[event.writer], version: event.version, columns: event.cells.map(\.column))
            }
            let row = rule.row(from: events[...], columns: tables[name.table].columns.count)
            guard row.exists else { continue }
            outcome.tables[name.table].keys.append(name.key)
            outcome.tables[name.table].rows[name.key] = row.cells.map { $0?.value }
        }
        return outcome
    }

    /// The rows that a node must have.
    package struct Outcome {
        package struct Table {
            package let name: String
            /// Columns outside the key of which some version has a cell.
            package let columns: [String]
            package var keys: [[Value]]
            /// By key, the values of `columns`; nil where no cell is known and the row holds the default.
            package var rows: [[Value]: [Value?]]
            /// By key, everything that was ever done to the row.
            package var writes: [[Value]: [Write]]
        }

        /// What a version did to a row.
        package struct Write {
            package let actor: ActorID
            package let version: UInt64
            /// Indices among the table's columns.
            package let columns: [Int]
        }

        package var tables: [Table]

        /// What is wrong with the rows of a table as a node has them; nil when they are right.
        ///
        /// - Parameters:
        ///   - columns: those of the table that are looked at, in the order of `values`.
        ///   - stored: what the node's table makes of a value in a column of the row with a key; nil when it does not take it, and holds it
        ///     beside the table.
        ///   - mayLack: whether the node may have missed something of the row, or with a column of that column, because nobody has it any
        ///     more.
        package func difference(
            table index: Int, columns: [Int], rows present: [(key: [Value], values: [Value])],
            stored: (_ value: Value, _ column: Int, _ key: [Value]) -> Value?,
            mayLack: (_ writes: [Write], _ column: Int?) -> Bool = { _, _ in false }
        ) -> String? {
            let table = tables[index]
            for (key, values) in present {
                guard let expected = table.rows[key] else {
                    if mayLack(table.writes[key] ?? [], nil) { continue }
                    return "table \(table.name) has a row \(shown(key)) that must not exist"
                }
                for (column, value) in zip(columns, values) {
                    guard let written = expected[column], OracleValueOrder.isChange(written, value),
                        let converted = stored(written, column, key), OracleValueOrder.isChange(converted, value),
                        !mayLack(table.writes[key] ?? [], column)
                    else { continue }
                    return "table \(table.name), row \(shown(key)): \(table.columns[column]) is \(shown([value])) "
                        + "and must be \(shown([converted]))"
                }
            }
            let found = Set(present.map(\.key))
            let missing = table.keys.first { !found.contains($0) && !mayLack(table.writes[$0] ?? [], nil) }
            guard let missing else { return nil }
            return "table \(table.name) has \(present.count) rows and must have \(table.keys.count); first missing: \(shown(missing))"
        }

        /// Values for people, as SQL has them; long ones are cut.
        private func shown(_ values: [Value]) -> String {
            values.map { value in
                switch value {
                case .null: "NULL"
                case .integer(let number): "\(number)"
                case .real(let number): "\(number)"
                case .text(let text): "'\(String(decoding: text.prefix(60), as: UTF8.self))\(text.count > 60 ? "…" : "")'"
                case .blob(let bytes): "x'\(hexadecimalString(bytes.prefix(30)))\(bytes.count > 30 ? "…" : "")'"
                }
            }.joined(separator: ", ")
        }
    }
}
