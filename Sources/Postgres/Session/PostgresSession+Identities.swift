import Glibc
import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaPostgresCatalog
import PatinaPostgresTypes
import PatinaStore

/// Prepares the counters of sequences for a statement, and commits the transaction's changes to them.
extension PostgresSession {
    /// This takes a few seconds at most, after a start. A session that holds the writer would keep the node from catching up, so it waits
    /// before it takes the writer.
    func awaitIdentities() {
        while shared.identities.delays(statementsOf: currentScope().catalog), !transaction.holdsWriter, control.interruption == nil {
            usleep(2_000)
        }
    }

    /// The commit of a restart replaces the counter, so it would repeat a `nextval` and undo a `setval` that did not wait for it.
    func awaitRestart(ofSequence key: String) throws {
        guard shared.sequenceLocks.isLocked(key, against: sequences) else { return }
        let deadline = Instant.now + (variables.effective.lockTimeout ?? PostgresLimits.transactionWait)
        try wait(attempt: {
            guard shared.sequenceLocks.isLocked(key, against: sequences) else { return nil }
            guard Instant.now < deadline else {
                throw PostgresError(
                    "55P03", "canceling statement due to lock timeout", detail: "An open transaction has restarted the sequence.")
            }
            return Instant.now + .milliseconds(10)
        })
    }

    /// Finds the highest values of identity columns whose counters are unknown. All clients share the counters, so no rights apply.
    func seedIdentities(for plan: StatementPlan) throws {
        awaitIdentities()
        for probe in sequences.probes(for: identityCatalog, advancing: plan.advancedSequences) {
            do { sequences.seed(probe, highest: try unrestrictedValue(of: Statement(probe.sql))) } catch {
                try control.checkInterruption()
                // The statement may not need this sequence.
                sequences.noteFailure(of: probe, code: PostgresError(error).code)
            }
        }
    }

    /// A token may know a sequence without knowing the column that owns it.
    private var identityCatalog: SchemaCatalog {
        let own = currentScope().catalog
        guard control.principal.rights != nil else { return own }
        if let known = fullCatalog, known.revision == scopeRevision { return known.catalog }
        let schema = shared.unrestricted.schema()
        let catalog = schema.revision == scopeRevision ? shared.catalog(of: schema, for: nil) : own
        fullCatalog = (scopeRevision, catalog)
        return catalog
    }

    private func unrestrictedValue(of query: Statement) throws -> Value {
        // The tables and rows that this transaction has created exist only on the writer.
        guard transaction.holdsWriter, let lease = transaction.handle else {
            return try stream(query, binding: nil, in: nil, access: shared.unrestricted).next()?.first ?? .null
        }
        let results: [StatementResult] = try waitForWriter(binding: nil) { answer in
            lease.runUnrestricted(query, answer: answer)
            return { lease.interrupt() }
        }
        return results.last?.rows?.rows.first?.first ?? .null
    }

    /// Nil if the transaction has neither created nor restarted a sequence.
    var sequenceCommit: (any CommitParticipant)? {
        guard sequences.changeCount > 0 else { return nil }
        return SequenceCommit(allocator: shared.identities, counters: sequences.pendingCounters(in: currentScope().catalog))
    }
}

private struct SequenceCommit: CommitParticipant {
    let allocator: IdentityAllocator
    let counters: [PendingCounter]

    func prepare() throws(StoreError) {
        do { try allocator.prepare(counters) } catch { throw .busy(message: "could not save the counters of sequences: \(error)") }
    }

    func finish(isCommitted: Bool) { allocator.finish(counters, isCommitted: isCommitted) }
}
