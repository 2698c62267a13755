import PatinaAccess
import PatinaCore
import PatinaPostgresCatalog
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaStore

/// Implicit and explicit transactions, and savepoints.
extension PostgresSession {
    static let inFailedTransaction = PostgresError(
        "25P02", "current transaction is aborted, commands ignored until end of transaction block")

    /// Starts an implicit transaction unless one is open, and refuses the statement in a failed one.
    func enterTransaction(for statement: ClientStatement) throws {
        context.statementTime = wallClockMicroseconds()
        if transaction.block == .none { openTransaction(.implicit) }
        guard transaction.block != .failed || statement.endsFailure else { throw Self.inFailedTransaction }
    }

    private func openTransaction(_ block: TransactionState.Block) {
        transaction.block = block
        transaction.isolation = variables.effective.isolation
        transaction.isReadOnly = variables.effective.isReadOnly || endpoint.isReadOnly
        transaction.lastPortal = portalCount
        context.transactionTime = context.statementTime
    }

    /// Whether nothing follows the running statement in its transaction, and nothing before it needs a lease or a snapshot.
    func isWholeTransaction() throws -> Bool {
        guard transaction.block == .implicit, transaction.handle == nil else { return false }
        guard requestEnd == .ifSyncFollows else { return requestEnd == .here }
        while case .unknown(let isFlushed) = connection.requests.lookahead {
            // Until the client sends Flush or Sync, it cannot expect a response, so waiting for its next message is safe.
            if isFlushed {
                guard try connection.receiveAvailable() else { return false }
            } else {
                try control.checkInterruption()
                guard try connection.receive(until: .now + PostgresLimits.syncWait) != .timedOut else { return false }
            }
        }
        return connection.requests.lookahead == .sync
    }

    // MARK: Ending

    func finishImplicitTransaction() throws { if transaction.block == .implicit { try commit() } }

    private func commit() throws {
        do {
            for portal in transaction.handle == nil ? [] : portals.all where portal.isHeld && portal.number > transaction.lastPortal {
                try portal.outcome?.rows?.retain(
                    in: shared.memory, readsAhead: !transaction.holdsWriter || transaction.earlierSnapshot != nil)
            }
            if transaction.holdsWriter, let lease = transaction.handle {
                if let tracing, let span = tracing.span ?? transaction.lastSpan { lease.traceCommit(under: span) }
                let outcome = try waitForWriter(binding: nil) {
                    (answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void) in
                    lease.commit(with: sequenceCommit, answer: answer)
                    return {}
                }
                for notice in outcome.results.flatMap(\.notices) { send(notice: PostgresError("00000", notice)) }
            }
        } catch {
            let error = describe(error)
            endTransaction(isCommitted: false)
            throw error
        }
        endTransaction(isCommitted: true)
    }

    /// Rolls back whatever the store has not committed, and applies or drops the transaction's effects on the session.
    func endTransaction(isCommitted: Bool) {
        guard transaction.block != .none else { return }
        portals.keep { $0.isHeld && (isCommitted || $0.number <= transaction.lastPortal) }
        releaseHandle()
        // The transaction's own conversions count as migrations.
        if isCommitted, transaction.hasCheckedVersionRead, case .made = versionRead { versionRead = .made(migrations: sql.migrations) }
        if var original = transaction.originalVariables {
            if isCommitted {
                original = variables
                // The values that remain were in effect before, so they are valid.
                if original.hasLocalValues { try? original.dropLocalValues() }
            }
            replaceVariables(with: original)
        }
        if isCommitted, !transaction.effects.isEmpty { apply(transaction.effects) }
        releaseLocks(after: 0)
        sequences.discardChanges(after: 0)
        transaction = TransactionState()
        // Not earlier, because a portal must keep the plan for which it was bound.
        if let revision = sql.commonValues?.revision, revision != statisticsRevision {
            statisticsRevision = revision
            planner.settingsChanged()
        }
    }

    private func releaseLocks(after count: Int) {
        guard count < transaction.locks.count else { return }
        shared.locks.releaseAll(of: control.key.process, where: Set(transaction.locks[count...]).contains)
        transaction.locks.removeSubrange(count...)
    }

    /// The state after an error.
    func abortTransaction() {
        guard transaction.isExplicit else { return endTransaction(isCommitted: false) }
        transaction.block = .failed
        // Without a savepoint to return to, nothing can be committed any more, so others need not wait for the client's ROLLBACK.
        if transaction.holdsWriter ? !transaction.savepoints.contains(where: \.isInLease) : transaction.savepoints.isEmpty {
            releaseHandle()
        }
        transaction.reservation.take()?.rollBack()
        releaseLocks(after: transaction.savepoints.last?.lockCount ?? 0)
    }

    // MARK: Statements

    func controlTransaction(_ node: ParseNode) throws -> StatementOutcome {
        let name = node.string("savepoint_name") ?? ""
        switch node.string("kind") {
        case "TRANS_STMT_BEGIN", "TRANS_STMT_START":
            if transaction.isExplicit { warn("25001", "there is already a transaction in progress") }
            transaction.block = .explicit
            transaction.migrations = try transaction.migrations ?? visibleMigrations()
            for (name, value) in try Self.characteristics(node.nodes("options")) { try setCharacteristic(name, to: value) }
            try beginDeclaredMigration()
            return .done(node.string("kind") == "TRANS_STMT_BEGIN" ? "BEGIN" : "START TRANSACTION")
        case "TRANS_STMT_COMMIT": return try end(commits: transaction.block != .failed, chains: node.flag("chain"))
        case "TRANS_STMT_ROLLBACK": return try end(commits: false, chains: node.flag("chain"))
        case "TRANS_STMT_SAVEPOINT":
            try requireBlock("SAVEPOINT")
            try addSavepoint(named: name)
            return .done("SAVEPOINT")
        case "TRANS_STMT_RELEASE":
            try requireBlock("RELEASE SAVEPOINT")
            let index = try savepoint(named: name)
            if let first = transaction.savepoints[index...].firstIndex(where: \.isInLease) {
                try runInLease([Statement("RELEASE s\(first)")])
            }
            transaction.savepoints.removeSubrange(index...)
            return .done("RELEASE")
        case "TRANS_STMT_ROLLBACK_TO":
            try requireBlock("ROLLBACK TO SAVEPOINT")
            try rollBack(to: try savepoint(named: name))
            return .done("ROLLBACK")
        case "TRANS_STMT_PREPARE":
            endTransaction(isCommitted: false)
            throw PostgresError("55000", "prepared transactions are disabled", hint: "Patina does not support two-phase commit.")
        default: throw PostgresError("42704", "prepared transaction with identifier \"\(node.string("gid") ?? "")\" does not exist")
        }
    }

    func requireBlock(_ command: String) throws {
        guard transaction.isExplicit else { throw PostgresError("25P01", "\(command) can only be used in transaction blocks") }
    }

    func forbidBlock(_ command: String) throws {
        guard !transaction.isExplicit else { throw PostgresError("25001", "\(command) cannot run inside a transaction block") }
    }

    private func end(commits: Bool, chains: Bool) throws -> StatementOutcome {
        let tag = commits ? "COMMIT" : "ROLLBACK"
        if chains { try requireBlock("\(tag) AND CHAIN") }
        if !transaction.isExplicit { warn("25P01", "there is no transaction in progress") }
        let (isolation, isReadOnly) = (transaction.isolation, transaction.isReadOnly)
        if commits { try commit() } else { endTransaction(isCommitted: false) }
        if chains {
            openTransaction(.explicit)
            transaction.migrations = try visibleMigrations()
            (transaction.isolation, transaction.isReadOnly) = (isolation, isReadOnly)
            try beginDeclaredMigration()
        }
        return .done(tag)
    }

    private func savepoint(named name: String) throws -> Int {
        guard let index = transaction.savepoints.lastIndex(where: { $0.name === name }) else {
            throw PostgresError("3B001", "savepoint \"\(name)\" does not exist")
        }
        return index
    }

    private func addSavepoint(named name: String) throws {
        guard transaction.savepoints.count < PostgresLimits.savepoints else {
            throw PostgresError("54000", "a transaction may have \(PostgresLimits.savepoints) savepoints", hint: "Release earlier ones.")
        }
        if transaction.holdsWriter { try runInLease([Statement("SAVEPOINT s\(transaction.savepoints.count)")]) }
        transaction.savepoints.append(
            .init(
                name: name, isInLease: transaction.holdsWriter, variables: variables, isReadOnly: transaction.isReadOnly,
                effectCount: transaction.effects.count, lastPortal: portalCount, lockCount: transaction.locks.count,
                sequenceChangeCount: sequences.changeCount))
    }

    private func rollBack(to index: Int) throws {
        let savepoint = transaction.savepoints[index]
        if savepoint.isInLease {
            if let reason = transaction.handle?.abortion {
                throw PostgresError("40001", "the whole transaction was rolled back: \(reason)", hint: "Run ROLLBACK, and retry it.")
            }
            try runInLease([Statement("ROLLBACK TO s\(index)")])
        } else if transaction.holdsWriter {
            releaseHandle()
        }
        transaction.savepoints.removeSubrange((index + 1)...)
        releaseLocks(after: savepoint.lockCount)
        sequences.discardChanges(after: savepoint.sequenceChangeCount)
        portals.keep { $0.number <= savepoint.lastPortal }
        if transaction.originalVariables != nil { replaceVariables(with: savepoint.variables) }
        for case .notify(let message) in transaction.effects[savepoint.effectCount...] { transaction.notified.remove(message) }
        transaction.effects.removeSubrange(savepoint.effectCount...)
        (transaction.isReadOnly, transaction.block) = (savepoint.isReadOnly, .explicit)
    }

    // MARK: Characteristics

    /// The settings that the options of BEGIN or SET TRANSACTION stand for.
    static func characteristics(_ options: [ParseNode]) throws -> [(name: String, value: String)] {
        try options.map { option in
            let value = try option.child("arg")
            return (option.string("defname") ?? "", value.stringValue ?? (value.integerValue == 1 ? "on" : "off"))
        }
    }

    func characteristic(_ key: String) -> String? {
        switch key {
        case "transaction_isolation": transaction.isolation
        case "transaction_read_only": transaction.isReadOnly ? "on" : "off"
        case "transaction_deferrable": transaction.isDeferrable ? "on" : "off"
        default: nil
        }
    }

    /// - Parameter value: in its canonical form.
    func setCharacteristic(_ key: String, to value: String) throws {
        guard value != characteristic(key) else { return }
        let hasBegun = transaction.hasQueried || !transaction.savepoints.isEmpty
        switch key {
        case "transaction_isolation":
            guard !hasBegun else { throw PostgresError("25001", "SET TRANSACTION ISOLATION LEVEL must be called before any query") }
            transaction.isolation = value
        case "transaction_read_only":
            guard value == "on" || !hasBegun else {
                throw PostgresError("25001", "transaction read-write mode must be set before any query")
            }
            transaction.isReadOnly = value == "on" || endpoint.isReadOnly
        default: transaction.isDeferrable = value == "on"
        }
    }
}
