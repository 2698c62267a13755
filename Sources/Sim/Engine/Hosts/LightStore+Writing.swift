import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Executes local transactions on a `LightStore`, without SQL. A row's clock is derived from the local versions that wrote it, so real
/// stores merge the resulting chunks like any others. Previous values are not needed, because every workload write has a unique value.
extension LightStore {
    /// The state of a row during a transaction.
    private struct Draft {
        let row: SharedVersionLog.Row
        var causalLength: UInt64 = 0
        var columnVersions: [UInt64]
        /// True if the transaction deleted or resurrected the row.
        var hasSentinel = false
        /// The values that the transaction wrote, by column.
        var values: [Value?]

        var exists: Bool { causalLength & 1 == 1 }
        var isChanged: Bool { hasSentinel || values.contains { $0 != nil } }

        /// Creates or deletes the row.
        mutating func turn() {
            hasSentinel = causalLength > 0
            causalLength += 1
            for column in values.indices { (columnVersions[column], values[column]) = (0, nil) }
        }
    }

    /// The approximate encoded size of a row and of a cell, excluding key and values.
    private static let overhead = (row: 12, cell: 12)

    /// Commits a transaction and appends its version to the shared log.
    ///
    /// - Parameter wall: the host's wall clock, in nanoseconds since 1970.
    func transact(_ transaction: PlannedTransaction, as actor: ActorID, wall: Int64, chunkBytes: Int) -> TransactionOutcome {
        var drafts: [Draft] = []
        var draftOf: [SharedVersionLog.Row: Int] = [:]
        var results: [StatementResult] = []
        for (statement, write) in zip(transaction.statements, transaction.rows) {
            guard case .positional(let parameters) = statement.parameters else { preconditionFailure("workloads bind by position") }
            let keys = versionLog.tables[write.table].keys.count
            let row = SharedVersionLog.Row(table: write.table, key: PackedKey.encode(Array(parameters.prefix(keys))))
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
        let version = UInt64(versionLog.places(of: actor).count) + 1
        outcome.version = version
        for (sequences, body) in bodies {
            guard let id = ChunkID(actor: actor, version: version, sequences: sequences, lastSequence: last) else {
                preconditionFailure("a chunk lies within its version")
            }
            outcome.chunks.append(Chunk(id: id, timestamp: outcome.timestamp, body: body))
        }
        keep(versionLog.add(outcome.chunks))
        return outcome
    }

    /// The row's clock under the merge rule: the greatest causal length, and within it the greatest version of each column.
    private func draft(of row: SharedVersionLog.Row) -> Draft {
        let columns = versionLog.tables[row.table].values.count
        var draft = Draft(row: row, columnVersions: Array(repeating: 0, count: columns), values: Array(repeating: nil, count: columns))
        for write in versionLog.history(of: row) where has(write.place) && write.causalLength >= draft.causalLength {
            if write.causalLength > draft.causalLength {
                (draft.causalLength, draft.columnVersions) = (write.causalLength, write.columnVersions)
            }
            for column in 0..<columns { draft.columnVersions[column] = max(draft.columnVersions[column], write.columnVersions[column]) }
        }
        return draft
    }

    /// Returns false if the statement matches no row.
    private static func carryOut(_ write: RowWrite, with values: ArraySlice<Value>, on draft: inout Draft) -> Bool {
        switch write.kind {
        case .delete:
            guard draft.exists else { return false }
            draft.turn()
        case .upsert(let columns):
            guard draft.exists || !write.needsRow else { return false }
            // Columns that an insert omits get no cell. They have their default on every node anyway.
            if !draft.exists { draft.turn() }
            for (column, value) in zip(draft.values.indices.filter { columns >> UInt64($0) & 1 == 1 }, values) {
                draft.columnVersions[column] += 1
                draft.values[column] = value
            }
        case .count: preconditionFailure("the scenario reader rejects counter workloads on light nodes")
        }
        return true
    }

    /// Assigns sequence numbers and splits the changes into chunks at row boundaries.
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
        let shape = versionLog.tables[draft.row.table]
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
