import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Finds nodes that keep receiving sync data without storing it, for the metrics `sync.stalled_bytes` and `sync.stalled_ms`.
///
/// A stall lasts until the node has stored a quarter as many bytes as it has received. Progress is weighed in bytes so that a trickle of
/// small writes cannot hide a large transfer that restarts forever. A value counts only once it is in the store, so every large value
/// causes a stall of its own size. Broadcast traffic is not counted, because it is redundant by design.
package final class SyncProgress {
    private struct NodeState {
        var processID = 0
        /// The sync bytes received since the last sample.
        var recentBytes = 0
        /// The chunks that the node has passed to its store and that are not in the ledger yet.
        var pending: [(id: ChunkID, bytes: Int, at: Instant)] = []
        /// The furthest position reached in an incoming snapshot.
        var snapshotBytes: UInt64 = 0
        var stall = SyncStall()
        var storedBytes = 0
    }

    /// Less traffic between two samples is the routine exchange of ledgers, not a transfer.
    private static let transferBytes = 8_192
    /// A chunk that is not in the ledger after this long was rejected or lost.
    private static let storeTimeout: Duration = .seconds(30)

    private var nodes: [NodeState]
    private(set) var longest = SyncStall()

    /// Returns nil unless the scenario checks one of the two metrics, which saves other runs the cost.
    init?(scenario: Scenario) {
        let isChecked = scenario.checks.contains { check in
            if case .metric(let name, _, _) = check { ReportMetrics.stalls.contains { $0.name == name } } else { false }
        }
        guard isChecked else { return nil }
        nodes = Array(repeating: NodeState(), count: scenario.topology.nodes)
    }

    func received(bytes: Int, at node: Int) { nodes[node].recentBytes += bytes }

    /// Records a task that a node has passed to its store.
    package func submitted(_ task: StoreTask, at node: Int, now: Instant) {
        if case .apply(let chunks, _) = task { nodes[node].pending += chunks.map { ($0.id, $0.body.count, now) } }
        if case .snapshot(.install) = task { nodes[node].snapshotBytes = 0 }
        if case .snapshot(.write(let offset, let piece)) = task, offset + UInt64(piece.count) > nodes[node].snapshotBytes {
            nodes[node].snapshotBytes = offset + UInt64(piece.count)
            nodes[node].storedBytes += piece.count
        }
    }

    /// Must be called every `Referee.checkInterval`.
    func sample<Cluster: ClusterView>(_ cluster: Cluster) {
        for node in cluster.observed {
            // A crash may lose whatever the process had not stored yet.
            guard let ledger = node.ledger, node.processID == nodes[node.index].processID else {
                nodes[node.index] = NodeState(processID: node.processID)
                continue
            }
            var state = nodes[node.index]
            state.storedBytes += state.pending.reduce(0) { $0 + (ledger.contains($1.id) ? $1.bytes : 0) }
            state.pending.removeAll { ledger.contains($0.id) || cluster.now - $0.at > Self.storeTimeout }
            if state.recentBytes >= Self.transferBytes {
                state.stall.bytes += state.recentBytes
                state.stall.duration += Referee.checkInterval
            }
            state.recentBytes = 0
            // A node that lacks nothing has no progress to make, for example during an audit.
            if 4 * state.storedBytes >= state.stall.bytes || cluster.observed.allSatisfy({ $0.ledger.map(ledger.covers) ?? true }) {
                (state.stall, state.storedBytes) = (SyncStall(), 0)
            }
            longest = SyncStall(bytes: max(longest.bytes, state.stall.bytes), duration: max(longest.duration, state.stall.duration))
            nodes[node.index] = state
        }
    }
}
