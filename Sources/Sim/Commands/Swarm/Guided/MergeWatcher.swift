import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures

/// Tells in which order changes meet at a node: early, late, at the same time as another, across a deletion.
///
/// It asks no database, since a read could meet a fault of the disk and change the run. What a node has of a row it knows from the chunks
/// that it has seen; what a node wrote itself, from when that first arrives elsewhere.
struct MergeWatcher {
    private struct Place: Hashable {
        let node: Int
        let table: String
        let key: [UInt8]
    }

    private struct RowState {
        var causalLength: UInt64
        /// Column versions by the column's name. Looked up by key only.
        var versions: [String: UInt64] = [:]
    }

    /// Looked up by key only.
    private var known: [Place: RowState] = [:]

    /// Rows that are remembered, over all nodes; further ones always look new.
    private static let rowsMaximum = 65_536

    mutating func see(_ chunk: Chunk, at host: Host, in simulation: Simulation, states: inout ReachedStates) {
        let id = chunk.id
        guard let ledger = host.ledger, !ledger.contains(id) else { return }
        let head = ledger.head(of: id.actor)
        if id.version < head { states.count(.merge, "after a later version") }
        if head > 0, id.version > head, id.version - head > 1 { states.count(.merge, "before an earlier version") }
        if !id.isComplete { states.count(.merge, id.sequences.lowerBound == 0 ? "of a first part" : "of a later part") }
        guard let origin = simulation.hostOf[id.actor], let changeset = try? ChangesetCodec.decode(chunk.body) else { return }
        // The node has written without knowing of this: where the mistakes of applications are.
        var isCrossed = false
        if let theirs = simulation.referee.metrics.acknowledgement(of: id.version, by: origin),
            let own = simulation.referee.metrics.acknowledgement(of: ledger.head(of: host.identity), by: host.index)
        {
            isCrossed = own > theirs
        }
        for row in changeset.rows where changeset.tables.indices.contains(row.table) {
            let table = changeset.tables[row.table]
            _ = merge(row, of: table, at: origin)
            let what = row.causalLength & 1 == 0 ? "deletion" : "write"
            let order = merge(row, of: table, at: host.index)
            states.count(.merge, "\(table.name): \(what) \(order)\(isCrossed ? ", crossing an own write" : "")")
        }
    }

    /// Remembers a change, and says how it stands to what was there.
    private mutating func merge(_ row: RowChange, of table: Changeset.Table, at node: Int) -> String {
        let place = Place(node: node, table: table.name, key: row.key)
        let before = known[place]
        if let before, row.causalLength < before.causalLength { return "of an earlier life" }
        var state = RowState(causalLength: row.causalLength)
        var order = "of a new row"
        if let before, before.causalLength == row.causalLength {
            state = before
            order = "in order"
        } else if let before {
            order = row.causalLength - before.causalLength == 1 ? "of the next life" : "of a later life"
        }
        for cell in row.cells where table.columns.indices.contains(cell.column) {
            let version = state.versions[table.columns[cell.column]] ?? 0
            if cell.columnVersion <= version { order = cell.columnVersion == version ? "in a tie" : "that loses" }
            state.versions[table.columns[cell.column]] = max(version, cell.columnVersion)
        }
        if before != nil || known.count < Self.rowsMaximum { known[place] = state }
        return order
    }
}
