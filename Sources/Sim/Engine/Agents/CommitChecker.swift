import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Checks that transactions which share a sync neither reveal nor undo each other. It relies on the disk and on the workloads' own
/// description of their rows, not on the store's analysis.
struct CommitChecker {
    let findings: AgentFindings

    /// Called when readers, subscribers, peers and the client can see a transaction.
    ///
    /// - Parameter syncs: those of the WAL since the client committed.
    func published(_ result: Result<TransactionOutcome, StoreError>, afterSyncs syncs: Int, at host: SimulatedHost) {
        guard case .success(let outcome) = result, let version = outcome.version, syncs == 0, host.settings.machine.synchronous == .full
        else { return }
        findings.violated(.syncedWrites, "node:\(host.index) published version \(version) without a sync")
    }

    /// Called when a transaction whose client has committed fails with an interrupt.
    func undone(at host: SimulatedHost) {
        guard !host.hasFailingDisk else { return }
        findings.violated(.finishedTransactions, "node:\(host.index) undid a finished transaction when another one was cancelled")
    }

    /// Called when the client of `lease` gets its latest results.
    func answered(_ lease: SimulatedLease, beside unsynced: [SimulatedLease], at host: SimulatedHost) {
        let rows = lease.client.transaction.rows
        let queriedTable = lease.results.count > rows.count ? rows.first?.table : nil
        for other in unsynced {
            for (row, result) in zip(other.client.transaction.rows, other.results) where result.rowsAffected > 0 {
                let isRead = rows.prefix(lease.results.count).contains { $0.table == row.table && $0.key == row.key }
                guard isRead || row.table == queriedTable else { continue }
                return findings.violated(.syncedWrites, "node:\(host.index) answered a statement that read the unsynced row \(row.key)")
            }
        }
    }
}
