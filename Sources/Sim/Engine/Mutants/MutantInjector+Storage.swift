import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Mistakes in what stores do by themselves, and in audits.
extension MutantInjector {
    /// What an audit asks in place of `task`; nil when it is not asked at all.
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

    /// What a store tells an audit in place of `result`.
    func mutated(_ result: AuditResult, by mutant: Mutant) -> AuditResult {
        guard case .answer(var answer) = result else { return result }
        if mutant == .auditBlind { answer.ranges = [] }
        if mutant == .auditVoteless { answer.rows = [] }
        return .answer(answer)
    }

    /// The storage refused a transaction, and its client is told that it is committed.
    func pretendsSuccess(_ transaction: PlannedTransaction, of writer: Int, at host: Host, by mutant: Mutant?) -> Bool {
        guard mutant == .failureAcknowledged else { return false }
        let version = (hosts.compactMap { $0.ledger?.head(of: host.identity) }.max() ?? 0) + 1
        referee.acknowledged.record(host: writer, actor: host.identity, version: version, rows: transaction.rows)
        referee.metrics.transactionsAcknowledged += 1
        return true
    }
}
