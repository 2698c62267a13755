import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Transactions without SQL. The clock of a row follows from the versions that are here and wrote it, so that real stores merge the
/// chunks as they would those of one of their kind. No value is needed for that: every write of a workload has a mark of its own.
extension LightStore {
    /// A row while a transaction writes it.
    private struct Draft {
        let row: VersionShelf.Row
        var causalLength: UInt64 = 0
        var columnVersions: [UInt64]
        /// The transaction has deleted the row, or brought it back.
        var hasSentinel = false
        /// What the transaction has written, by column.
        var values: [Value?]

        var exists: Bool { causalLength & 1 == 1 }
        var isChanged: Bool { hasSentinel || values.contains { $0 != nil } }

        /// The row is made or deleted.
        mutating func turn() {
            hasSentinel = causalLength > 0
            causalLength += 1
            for column in values.indices { (columnVersions[column], values[column]) = (0, nil) }
        }
    }

    /// Bytes that a row and a cell take beside key and values, about.
    private static let overhead = (row: 12, cell: 12)

    /// Commits a transaction, and puts its version on the shelf.
    ///
    /// - Parameter wall: the machine's clock, in nanoseconds since 1970.
    func transact(_ transaction: PlannedTransaction, as actor: ActorID, wall: Int64, chunkBytes: Int) -> TransactionOutcome {
        var drafts: [Draft] = []
        var draftOf: [VersionShelf.Row: Int] = [:]
        var results: [StatementResult] = []
        for (statement, write) in zip(transaction.statements, transaction.rows) {
            guard case .positional(let parameters) = statement.parameters else { preconditionFailure("workloads bind by position") }
            let keys = shelf.tables[write.table].keys.count
            let row = VersionShelf.Row(table: write.table, key: PackedKey.encode(Array(parameters.prefix(keys))))
            let index = draftOf[row] ?? drafts.count
            if index == drafts.count {
                draftOf[row] = index
                drafts.append(draft(of: row))
            }
            let isAffected = Self.carryOut(write, with: parameters.dropFirst(keys), on: &drafts[index])
            results.append(StatementResult(rowsAffected: isAffected ? 1 : 0, duration: .zero))
        }
        var outcome = TransactionOutcome(results: results, version: nil, timestamp: clock.tick(wall: wall), chunks: [])
        let bodies = cut(drafts.filter(\.isChanged), chunkBytes: chunkBytes)
        guard let last = bodies.last?.sequences.upperBound else { return outcome }
        let version = UInt64(shelf.places(of: actor).count) + 1
        outcome.version = version
        for (sequences, body) in bodies {
            guard let id = ChunkID(actor: actor, version: version, sequences: sequences, lastSequence: last) else {
                preconditionFailure("a chunk lies within its version")
            }
            outcome.chunks.append(Chunk(id: id, timestamp: outcome.timestamp, body: body))
        }
        keep(shelf.add(outcome.chunks))
        return outcome
    }

    /// The row as the merge rule leaves it: the greatest causal length, and within that the greatest version of each column.
    private func draft(of row: VersionShelf.Row) -> Draft {
        let columns = shelf.tables[row.table].values.count
        var draft = Draft(row: row, columnVersions: Array(repeating: 0, count: columns), values: Array(repeating: nil, count: columns))
        for write in shelf.history(of: row) where has(write.place) && write.causalLength >= draft.causalLength {
            if write.causalLength > draft.causalLength {
                (draft.causalLength, draft.columnVersions) = (write.causalLength, write.columnVersions)
            }
            for column in 0..<columns { draft.columnVersions[column] = max(draft.columnVersions[column], write.columnVersions[column]) }
        }
        return draft
    }

    /// False when the statement finds no row.
    private static func carryOut(_ write: RowWrite, with values: ArraySlice<Value>, on draft: inout Draft) -> Bool {
        switch write.kind {
        case .delete:
            guard draft.exists else { return false }
            draft.turn()
        case .upsert(let columns):
            guard draft.exists || !write.needsRow else { return false }
            // Columns that an insertion does not name get no cell: they hold their defaults everywhere all the same.
            if !draft.exists { draft.turn() }
            for (column, value) in zip(draft.values.indices.filter { columns >> UInt64($0) & 1 == 1 }, values) {
                draft.columnVersions[column] += 1
                draft.values[column] = value
            }
        case .count: preconditionFailure("counters need values, and were refused when the scenario was read")
        }
        return true
    }

    /// Numbers the changes, and cuts between rows.
    private func cut(_ drafts: [Draft], chunkBytes: Int) -> [(sequences: ClosedRange<UInt64>, body: [UInt8])] {
        var bodies: [(sequences: ClosedRange<UInt64>, body: [UInt8])] = []
        var changeset = Changeset()
        var (first, next, bytes): (UInt64, UInt64, Int) = (0, 0, 0)
        for draft in drafts {
            let size = draft.values.reduce(Self.overhead.row + draft.row.key.count) { $0 + Self.size(of: $1) }
            if bytes > 0, bytes + size > chunkBytes {
                bodies.append((first...(next - 1), ChangesetCodec.encode(changeset)))
                (changeset, first, bytes) = (Changeset(), next, 0)
            }
            append(draft, to: &changeset, next: &next)
            bytes += size
        }
        if bytes > 0 { bodies.append((first...(next - 1), ChangesetCodec.encode(changeset))) }
        return bodies
    }

    private static func size(of value: Value?) -> Int {
        switch value {
        case nil: 0
        case .text(let bytes)?, .blob(let bytes)?: overhead.cell + bytes.count
        case .null?, .integer?, .real?: overhead.cell
        }
    }

    private func append(_ draft: Draft, to changeset: inout Changeset, next: inout UInt64) {
        let shape = shelf.tables[draft.row.table]
        let table = changeset.tables.firstIndex { $0.name == shape.name } ?? changeset.tables.count
        if table == changeset.tables.count {
            changeset.tables.append(
                Changeset.Table(name: shape.name, columns: [], keys: shape.keys.count > 1 ? shape.keys.map(\.name) : []))
        }
        var change = RowChange(table: table, key: draft.row.key, causalLength: draft.causalLength, sentinel: nil, cells: [])
        if draft.hasSentinel {
            change.sentinel = RowChange.Sentinel(columnVersion: draft.causalLength, sequence: next)
            next += 1
        }
        for (index, value) in draft.values.enumerated() {
            guard let value else { continue }
            let name = shape.values[index].name
            let column = changeset.tables[table].columns.firstIndex(of: name) ?? changeset.tables[table].columns.count
            if column == changeset.tables[table].columns.count { changeset.tables[table].columns.append(name) }
            change.cells.append(CellChange(column: column, columnVersion: draft.columnVersions[index], sequence: next, value: value))
            next += 1
        }
        changeset.rows.append(change)
    }
}
