import PatinaProtocol

/// Records every version written during a simulation and computes the expected final rows, for the check `matches-oracle`.
///
/// Versions are decoded from their chunks and merged by `OracleRule`, which shares no code with the store. The store's property tests, not
/// this type, verify that statements produce the right versions.
package struct OracleLog {
    private struct Table {
        let name: String
        var columns: [String]
    }

    private var tables: [Table] = []
    /// Writers in the order in which they first wrote.
    private var actors: [ActorID] = []
    private var written: [[UInt64: [OracleEvent]]] = []
    /// The versions that wrote each row. Never iterated.
    private var writes: [OracleRowName: [(writer: Int, version: UInt64)]] = [:]
    /// In the order in which they were first written.
    private(set) var rows: [OracleRowName] = []
    var mutation: OracleMutation?
    /// How long nodes keep tombstones; nil means forever.
    var tombstoneRetention: Duration?
    /// Rows are exempt from the comparison once they have been deleted.
    var exemptsDeletedRows = false
    /// The keys of the exempt rows, by table. Never iterated.
    private var exempt: [Int: Set<[Value]>] = [:]

    /// Records a committed version.
    ///
    /// - Parameter again: keep both versions if the number was used before, which clones can do. Their surviving cells are later
    ///   renumbered, and those versions win. If false, the later version replaces the earlier.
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
                if exemptsDeletedRows, row.causalLength > 1 { exempt[table, default: []].insert(name.key) }
                if writes[name] == nil { rows.append(name) }
                if writes[name]?.last.map({ $0 != (writer, version) }) ?? true { writes[name, default: []].append((writer, version)) }
            }
        }
        written[writer][version] = (again ? written[writer][version] ?? [] : []) + events
    }

    /// Exempts a row from the comparison.
    mutating func exempt(_ row: OracleRowName) { exempt[row.table, default: []].insert(row.key) }

    var hasWrites: Bool { !rows.isEmpty }
    /// The number of rows that are compared.
    var checkedRows: Int { rows.count { exempt[$0.table]?.contains($0.key) != true } }

    /// The recorded versions of an actor, in ascending order.
    func versions(of actor: ActorID) -> [UInt64] { actors.firstIndex(of: actor).map { written[$0].keys.sorted() } ?? [] }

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

    /// The rows that exist once the given versions are merged.
    ///
    /// - Parameter known: the complete versions of each actor. They must include all versions that they depend on.
    package func outcome(known: (ActorID) -> IntervalSet) -> Outcome {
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
        return outcome(of: names, from: byRow)
    }

    /// Like `outcome(known:)`, for only some rows.
    func outcome(of names: [OracleRowName], in ledger: VersionLedger) -> Outcome {
        var byRow: [OracleRowName: [OracleEvent]] = [:]
        for name in names { byRow[name] = events(of: name) { ledger.isComplete(actors[$0], $1) } }
        return outcome(of: names, from: byRow)
    }

    /// The rows that some versions wrote.
    func rows(writtenBy versions: VersionSets) -> [OracleRowName] {
        var seen: Set<OracleRowName> = []
        return actors.enumerated().flatMap { writer, actor in
            let ranges = (versions[actor] ?? IntervalSet()).ranges
            return ranges.joined().flatMap { written[writer][$0] ?? [] }.map(\.row).filter { seen.insert($0).inserted }
        }
    }

    /// The versions that wrote a row, in the order of their commits.
    func writes(of name: OracleRowName) -> [ActorVersion] { (writes[name] ?? []).map { ActorVersion(actors[$0.writer], $0.version) } }

    private func events(of name: OracleRowName, where isKnown: (_ writer: Int, _ version: UInt64) -> Bool) -> [OracleEvent] {
        (writes[name] ?? []).filter(isKnown).flatMap { (written[$0.writer][$0.version] ?? []).filter { $0.row == name } }
    }

    /// An insert that an update has overtaken.
    struct MissingInsert {
        let version: ActorVersion
        let table: String
        /// The columns that no applied version has written, with all values that clients wrote to them.
        let cells: [(column: String, values: [Value])]
    }

    /// Nil unless a host with this ledger has the row, and lacks columns that its insert wrote.
    func missingInsert(of name: OracleRowName, in ledger: VersionLedger) -> MissingInsert? {
        func isApplied(_ writer: Int, _ version: UInt64) -> Bool { ledger.isComplete(actors[writer], version) }
        guard writes[name]?.allSatisfy(isApplied) == false else { return nil }
        let (all, applied) = (events(of: name) { _, _ in true }, events(of: name, where: isApplied))
        guard let length = applied.map(\.length).max(), length % 2 == 1, let insert = all.first(where: { $0.length == length }) else {
            return nil
        }
        let present = applied.filter { $0.length == length }.flatMap(\.cells).map(\.column)
        let cells = insert.cells.map(\.column).filter { !present.contains($0) }.map { column in
            (tables[name.table].columns[column], all.flatMap(\.cells).filter { $0.column == column }.map(\.value))
        }
        let version = ActorVersion(actors[insert.writer], insert.version)
        return cells.isEmpty ? nil : MissingInsert(version: version, table: tables[name.table].name, cells: cells)
    }

    private func outcome(of names: [OracleRowName], from byRow: [OracleRowName: [OracleEvent]]) -> Outcome {
        // Half of the retention: see Sources/Store/merge-rules.md.
        let reach = tombstoneRetention.map { ($0 / 2).nanoseconds }
        let rule = OracleRule(ranks: actors.map { actor in actors.count { $0 < actor } }, mutation: mutation, reach: reach)
        var outcome = Outcome(tables: tables.map { Outcome.Table(name: $0.name, columns: $0.columns, keys: [], rows: [:], writes: [:]) })
        for index in tables.indices { outcome.tables[index].exempt = exempt[index] ?? [] }
        for name in names where exempt[name.table]?.contains(name.key) != true {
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
            /// The non-key columns that some version wrote.
            package let columns: [String]
            package var keys: [[Value]]
            /// The values of `columns` by key. Nil means that no cell was written, so the row has the default.
            package var rows: [[Value]: [Value?]]
            /// All writes to each row, by key.
            package var writes: [[Value]: [Write]]
            /// The keys of the rows that are not compared.
            var exempt: Set<[Value]> = []
        }

        /// One version's write to a row.
        package struct Write {
            package let actor: ActorID
            package let version: UInt64
            /// Indices among the table's columns.
            package let columns: [Int]
        }

        package var tables: [Table]

        /// Describes how a node's rows of a table differ from the expected ones, or returns nil.
        ///
        /// - Parameters:
        ///   - columns: the columns to compare, in the order of `values`.
        ///   - stored: the value as the node's table would store it, or nil if the table rejects it and the node holds it separately.
        ///   - mayLack: whether the node may lack a write to the row or column because no node has it any more.
        package func difference(
            table index: Int, columns: [Int], rows present: [(key: [Value], values: [Value])],
            stored: (_ value: Value, _ column: Int, _ key: [Value]) -> Value?,
            mayLack: (_ writes: [Write], _ column: Int?) -> Bool = { _, _ in false }
        ) -> String? {
            let table = tables[index]
            for (key, values) in present where !table.exempt.contains(key) {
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

        /// Formats values as SQL literals, truncating long ones.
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
