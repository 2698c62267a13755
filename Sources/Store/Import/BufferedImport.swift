import PatinaCore

/// Imports the changes that Corrosion had buffered, by passing them to the store as chunks.
///
/// The store merges complete versions and buffers the rest. If a change names an unknown table or column, the remainder of that version
/// stays missing and is fetched from peers.
struct BufferedImport {
    /// The tables that are read.
    static let tables = ["__corro_seq_bookkeeping", "__corro_buffered_changes"]
    /// Bytes of chunks that are merged in one transaction.
    private static let batchBytes = 1 << 20

    /// Sequence numbers of a version that Corrosion has received.
    private struct Span {
        let actor: ActorID
        let version: UInt64
        let sequences: ClosedRange<UInt64>
        let timestamp: HybridTimestamp
    }

    private let replica: ReplicaState
    private let apply: ([Chunk]) throws(StoreError) -> Void
    private var batch: [Chunk] = []
    private var bytes = 0

    /// - Parameter apply: merges a batch of chunks in a transaction.
    init(_ replica: ReplicaState, apply: @escaping ([Chunk]) throws(StoreError) -> Void) {
        self.replica = replica
        self.apply = apply
    }

    mutating func run(_ progress: ImportProgress) throws(StoreError) {
        progress.begin("merging buffered changes")
        for span in try spans() {
            var next = span.sequences.lowerBound
            while next <= span.sequences.upperBound, let chunk = try chunk(of: span, from: next, progress) {
                next = chunk.id.sequences.upperBound + 1
                batch.append(chunk)
                bytes += chunk.body.count
                if bytes >= Self.batchBytes { try merge() }
            }
        }
        try merge()
    }

    private mutating func merge() throws(StoreError) {
        try apply(batch)
        (batch, bytes) = ([], 0)
    }

    private func spans() throws(StoreError) -> [Span] {
        let rows = try replica.connection.prepareUncached(
            "SELECT site_id, db_version, start_seq, end_seq, last_seq, ts FROM __corro_seq_bookkeeping ORDER BY 1, 2, 3")
        var spans: [Span] = []
        while try rows.step() {
            let last = rows.integer(3) >= rows.integer(4) ? ImportedVersions.lastSequence : rows.unsigned(3)
            guard let writer = ActorID(bytes: rows.bytes(0)), rows.unsigned(2) <= last else { continue }
            spans.append(
                Span(
                    actor: writer, version: rows.unsigned(1), sequences: rows.unsigned(2)...last,
                    timestamp: HybridTimestamp(ntp64: rows.timestamp(5))))
        }
        return spans
    }

    /// The chunk that starts at a sequence number; nil if it would contain a change to an unknown table or column.
    private func chunk(of span: Span, from first: UInt64, _ progress: ImportProgress) throws(StoreError) -> Chunk? {
        let changes = try replica.connection.statement(
            """
            SELECT seq, "table", pk, cl, cid, col_version, val, CAST(val AS TEXT) FROM __corro_buffered_changes
            WHERE site_id = ?1 AND db_version = ?2 AND seq BETWEEN ?3 AND ?4 ORDER BY seq
            """)
        try changes.bind(1, blob: span.actor.bytes)
        try changes.bind(2, span.version)
        try changes.bind(3, first)
        try changes.bind(4, span.sequences.upperBound)
        defer { changes.reset() }
        var (changeset, size, last) = (Changeset(), 0, span.sequences.upperBound)
        while try changes.step() {
            guard size < replica.options.limits.chunkBytes else {
                last = changes.unsigned(0) - 1
                break
            }
            progress.advance()
            guard add(changes, to: &changeset) else { return nil }
            size += 8 + changes.bytes(2).count + changes.bytes(7).count
        }
        let id = ChunkID(actor: span.actor, version: span.version, sequences: first...last, lastSequence: ImportedVersions.lastSequence)
        return id.map { Chunk(id: $0, timestamp: span.timestamp, body: ChangesetCodec.encode(changeset)) }
    }

    /// Returns false for an unknown table or column, which changes in cr-sqlite's second wire format appear to have.
    private func add(_ change: PreparedStatement, to changeset: inout Changeset) -> Bool {
        guard let table = replica.catalog.table(named: change.text(1)) else { return false }
        let index = changeset.tables.firstIndex { $0.name === table.name } ?? changeset.tables.count
        if index == changeset.tables.count {
            changeset.tables.append(Changeset.Table(name: table.name, columns: table.columns.map(\.name)))
        }
        var row = RowChange(table: index, key: change.blob(2), causalLength: change.unsigned(3), sentinel: nil, cells: [])
        if let open = changeset.rows.last, open.table == index, open.key == row.key, open.causalLength == row.causalLength {
            row = changeset.rows.removeLast()
        }
        if change.text(4) == "-1" {
            row.sentinel = RowChange.Sentinel(columnVersion: row.causalLength, sequence: change.unsigned(0))
        } else {
            guard let column = table.columnNumbers[change.text(4)] else { return false }
            // Corrosion's buffer converts anything numeric to a number. This restores the column's own type, as storing the value would
            // have.
            let value: Value =
                switch (table.columns[column].affinity, change.value(6)) {
                case (.text, .integer), (.text, .real): change.value(7)
                case (.real, .integer(let number)): .real(Double(number))
                case (_, let other): other
                }
            row.cells.append(CellChange(column: column, columnVersion: change.unsigned(5), sequence: change.unsigned(0), value: value))
        }
        changeset.rows.append(row)
        return true
    }
}
