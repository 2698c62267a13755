import PatinaProtocol
import PatinaStore

/// What a `LeaseTurn` needs from an agent's writer or from the simulator.
package protocol LeaseDriver {
    /// Identifies an interactive transaction that has ended.
    associatedtype Lease

    var now: Instant { get }

    /// Runs `body` so that no cancellation or timeout interrupts it.
    func shielded(_ body: () -> Void)

    /// Broadcasts these transactions and answers their clients, in order. It must not write, because a later lease may be open.
    func publish(_ results: [(lease: Lease, result: Result<TransactionOutcome, StoreError>)])
}

/// One turn of the writer in which interactive transactions run one after another. It applies a `CommitSchedule` to the store.
///
/// For each lease, call `begin`, any number of `run` and `wait`, and then `finish` or `fail`. Call `close` after the last one.
package final class LeaseTurn<Driver: LeaseDriver> {
    package let group: InteractiveGroup
    package private(set) var schedule: CommitSchedule
    private let driver: Driver
    private let mutant: HostMutant?
    /// Errors wait for the sync too, because they may reveal unsynced rows.
    private var unsynced: [(lease: Driver.Lease, error: StoreError?)] = []

    package init(_ store: Store, _ schedule: CommitSchedule, driver: Driver, mutant: HostMutant? = nil) {
        (group, self.schedule, self.driver, self.mutant) = (InteractiveGroup(store), schedule, driver, mutant)
        group.restoresFinished = mutant != .finishedNotRestored
    }

    package var admitsLease: Bool { schedule.admits(at: driver.now) }

    package func begin(
        by bearer: Bearer?, as terms: MigrationTerms = .none, earlierReads: (tables: BytewiseSet, since: UInt64)? = nil
    ) throws(StoreError) {
        handle(.began)
        try group.begin(by: bearer, as: terms, earlierReads: earlierReads)
    }

    /// Runs a request of the open lease. Its client may see the result at once. If `group.isOpen` is false afterwards, call `fail` instead.
    package func run(_ statements: [Statement], willRun: () -> Void = {}) -> Result<[StatementResult], StoreError> {
        if schedule.hasUnsynced { handle(.requested(isSingleRowWrite: group.isSingleRowWrite(statements))) }
        let result = Result { () throws(StoreError) in try group.run(statements, willRun: willRun) }
        guard group.isOpen else { return result }
        handle(.executed(revealsUnsynced: group.dependsOnFinished && mutant != .unsyncedRowsRead))
        return group.abortion.map { .failure($0) } ?? result
    }

    /// Call it at `schedule.deadline` if the client is silent. It throws if the sync has failed, which ends the open lease too.
    package func wait() throws(StoreError) {
        handle(.waited)
        if let error = group.abortion { throw error }
    }

    /// Handles the client's COMMIT.
    ///
    /// - Parameter isLast: no other lease may begin before this one is published.
    package func finish(_ lease: Driver.Lease, isLast: Bool = false) {
        do throws(StoreError) {
            let outcome = try group.finish()
            if mutant == .publishedBeforeSync { driver.publish([(lease, .success(outcome))]) } else { unsynced.append((lease, nil)) }
            handle(.ended(isRestorable: !isLast && group.isRestorable))
        } catch {
            fail(lease, error)
        }
    }

    /// Rolls the open lease back, and commits the earlier ones.
    package func fail(_ lease: Driver.Lease, _ error: StoreError) {
        driver.shielded { group.rollBack(because: error) }
        unsynced.append((lease, error))
        handle(.ended(isRestorable: false))
    }

    package func close() { if schedule.hasUnsynced { sync() } }

    private func handle(_ event: CommitSchedule.Event) { if schedule.handle(event, now: driver.now) == .sync { sync() } }

    private func sync() {
        driver.shielded {
            let began = driver.now
            let outcomes = group.commitFinished()
            // A commit without changes says nothing about the disk.
            let hasWritten = (try? outcomes.get())?.contains { $0.version != nil } == true
            schedule.handle(.synced(took: hasWritten ? driver.now - began : schedule.syncTime), now: driver.now)
            // Only the last one can have an error of its own, so the positions agree.
            let results = unsynced.enumerated().map { index, entry in
                (lease: entry.lease, result: entry.error.map { .failure($0) } ?? outcomes.map { $0[index] })
            }
            unsynced = []
            driver.publish(results)
        }
    }
}
