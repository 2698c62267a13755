import CSQLite
import PatinaHost
import PatinaProtocol
import PatinaStore

/// An interactive transaction that has got the writer.
final class SimulatedLease {
    let client: any LeaseClient
    var budget: LeaseBudget
    /// The client's next step, and when it arrives.
    var next: (step: LeaseStep, at: Instant)
    var results: [StatementResult] = []
    /// `SimulatedHost.logSyncs` when the client committed; nil before that.
    var syncsAtCommit: Int?
    /// It was rolled back, cancelled or evicted, so its error is no failure of a statement or of the store.
    var isGivenUp = false

    init(_ client: any LeaseClient, timeout: Duration, now: Instant) {
        (self.client, budget, next) = (client, LeaseBudget(contention: timeout, turn: nil, now: now), (.abandon, now))
    }
}

/// The interactive transactions of one process. `SimulatedWriter` runs them.
final class ProcessLeases {
    struct Driver: LeaseDriver {
        unowned let leases: ProcessLeases
        unowned let host: SimulatedHost
        let store: Store
        let clock: VirtualClock

        var now: Instant { clock.now }

        func shielded(_ body: () -> Void) {
            store.interrupter.setInterrupting(false)
            body()
        }

        /// The results are handled later in the same event, because a failure may end the process.
        func publish(_ results: [(lease: SimulatedLease, result: Result<TransactionOutcome, StoreError>)]) {
            leases.published += results.map { ($0.lease, $0.result, host.logSyncs) }
            (leases.unsynced, leases.syncedLedger) = ([], store.ledger)
        }
    }

    /// The clients of the interactive transactions in `SimulatedHost.waiting`, in the same order.
    var waiting: [any LeaseClient] = []
    /// While it is set, a SQLite transaction is open on the store's connection.
    var turn: LeaseTurn<Driver>?
    var open: SimulatedLease?
    var unsynced: [SimulatedLease] = []
    var published: [(lease: SimulatedLease, result: Result<TransactionOutcome, StoreError>, logSyncs: Int)] = []
    /// During a turn, the store's ledger without the unsynced versions.
    var syncedLedger: VersionLedger?
    /// The work that waits for the turn to end.
    var deferred: [(isMerge: Bool, run: () -> Void)] = []

    var startedClients: [any LeaseClient] { (unsynced + [open].compactMap(\.self)).map(\.client) }

    func processEnded() {
        let clients = startedClients + waiting
        (waiting, turn, open, unsynced, deferred) = ([], nil, nil, [], [])
        for client in clients { client.ended(.failure(.closed)) }
    }
}

extension SimulatedHost {
    var isLeased: Bool { process?.leases.turn != nil }

    /// The successful syncs of the WAL so far.
    var logSyncs: Int { disk?.logSyncs ?? 0 }

    /// Runs work that needs the store's connection, at once or after the current turn of leases.
    func whenWriterIsFree(isMerge: Bool = false, _ work: @escaping () -> Void) {
        if isLeased { process?.leases.deferred.append((isMerge, work)) } else { work() }
    }
}

extension Interrupter {
    /// While it is on, statements end after a few instructions, as if `sqlite3_interrupt` had been called.
    func setInterrupting(_ isOn: Bool) { sqlite3_progress_handler(handle, isOn ? 8 : 0, { _ in 1 }, nil) }
}
