import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Mutants (injected bugs) in audits and in the handling of storage failures.
extension MutantInjector {
    /// The audit task that the store receives instead, or nil to skip it.
    func mutated(_ task: AuditTask, by mutant: Mutant) -> AuditTask? {
        switch (mutant, task) {
        case (.auditMendsNothing, .repair): return nil
        case (.auditFirstSlice, .survey(let place)) where place.key != nil: return .survey(after: AuditPlace(table: place.table))
        case (.auditHalfRow, .repair(let table, let present, var row)) where row.cells.count > 1:
            row.cells.removeLast()
            return .repair(table: table, present: present, row: row)
        case (.auditSpoils, .repair(let table, let present, var row)) where !row.cells.isEmpty:
            row.cells[0].value = .integer(13)
            return .repair(table: table, present: present, row: row)
        default: return task
        }
    }

    /// The audit result that the node receives instead.
    func mutated(_ result: AuditResult, by mutant: Mutant) -> AuditResult {
        guard case .answer(var answer) = result else { return result }
        if mutant == .auditBlind { answer.ranges = [] }
        if mutant == .auditVoteless { answer.rows = [] }
        return .answer(answer)
    }

    /// Acknowledges a transaction that failed in the store. Returns true if it did.
    func pretendsSuccess(_ transaction: PlannedTransaction, of writer: Int, at host: SimulatedHost, by mutant: Mutant?) -> Bool {
        guard mutant == .failureAcknowledged else { return false }
        let version = (hosts.compactMap { $0.ledger?.head(of: host.identity) }.max() ?? 0) + 1
        referee.acknowledged.record(host: writer, actor: host.identity, version: version, rows: transaction.rows)
        referee.metrics.transactionsAcknowledged += 1
        return true
    }
}
