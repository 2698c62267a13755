import PatinaProtocol
import PatinaStore

/// Removes the rows of keys that were deleted long ago (`KeyValueTable`). Every host does this, and the first one leaves nothing for the
/// others. It also reports a delay so long that a purge may have beaten a put.
final class KeyPurgeController: Controller {
    /// The most transactions in one pass.
    private static let transactionLimit = 100
    /// The pause between passes is random, so that hosts rarely purge the same rows. It is 1 to 6 hours with the usual retention.
    private static let shortestPause = Duration.milliseconds(250)
    private static let shortestProblem = Duration.seconds(10)

    private var random: Random
    private var lateArrival: (symptom: Symptom, until: Instant)?
    private var isInspecting = false
    private var hasSyncedWithPeers: Bool

    init(random: Random, hadSynced: Bool) { (self.random, hasSyncedWithPeers) = (random, hadSynced) }

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started: schedulePass(in: context)
        case .timer:
            // A node that was away may still have the mark of a key that has been written since.
            guard context.view.mayDestroy, context.view.isReady else { return schedulePass(in: context) }
            purge(transactions: Self.transactionLimit, in: context)
        case .viewChanged: hasSyncedWithPeers = hasSyncedWithPeers || [.peers, .witness].contains(context.view.evidence)
        case .mergesLate(let age): if age > context.settings.keyRetention / 2 { report(lateBy: age, in: context) }
        default: break
        }
    }

    private func schedulePass(in context: any ControllerContext) {
        let shortest = max(context.settings.keyRetention / 720, Self.shortestPause)
        context.wake(self, at: context.now + random.duration(in: shortest...shortest * 6))
    }

    private func purge(transactions: Int, in context: any ControllerContext) {
        let (now, retention) = (context.wall, context.settings.mutant == .keysPurgedYoung ? .zero : context.settings.keyRetention)
        context.hasRows(KeyValueTable.purgeCheck(now: now, retention: retention)) { [self] result, context in
            guard transactions > 0, case .success(true) = result else { return endPass(result.map { _ in }, in: context) }
            context.write(.ordinary) { store, versions throws(StoreError) -> Bool in
                guard let now = store.trustedTime(for: retention) else { return false }
                versions.chunks = try store.transact(KeyValueTable.purge(now: now / 1_000_000, retention: retention)).chunks
                return true
            } then: { [self] result, context in
                guard case .success(true) = result else { return endPass(result.map { _ in }, in: context) }
                purge(transactions: transactions - 1, in: context)
            }
        }
    }

    private func endPass(_ result: Result<Void, StoreError>, in context: any ControllerContext) {
        // The first write creates the table.
        if case .failure(let error) = result, error.code != .noSuchTable, error != .closed {
            context.log(.warning, "failed to purge deleted keys", ["reason": "\(error)"])
        }
        schedulePass(in: context)
    }

    /// Old versions are normal for a host that is syncing for the first time. The problem lasts 3 days with the usual retention.
    private func report(lateBy age: Duration, in context: any ControllerContext) {
        guard !isInspecting, hasSyncedWithPeers else { return }
        let until = context.now + max(context.settings.keyRetention / 10, Self.shortestProblem)
        guard symptoms(in: context).isEmpty else {
            lateArrival?.until = until
            return
        }
        isInspecting = true
        context.hasRows(KeyValueTable.existenceCheck) { [self] result, context in
            isInspecting = false
            if case .failure(let error) = result, error.code == .noSuchTable { return }
            let text =
                "this host received a transaction \(Symptom.words(age)) late, more than half of the time for which deleted keys are kept. "
                + "If a deleted key was written again during that outage, a purge may have removed it: check the key-value store, then "
                + "restart the agent to clear this problem"
            context.log(.warning, text)
            lateArrival = (Symptom(.other, text, about: Symptom.lateKeysSubject), until)
        }
    }

    func symptoms(in context: any ControllerContext) -> [Symptom] { lateArrival.map { context.now < $0.until ? [$0.symptom] : [] } ?? [] }
}

extension Symptom {
    package static let lateKeysSubject = "purged keys"
}
