import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore

/// Connects the `Quarantine`, the crash-loop defence, to the store and to the operator's commands.
extension Store {
    /// Opens the quarantine and puts the store's work under it. Call this on the writer's thread, while the store is being opened.
    func guardWork(by quarantine: Quarantine) {
        quarantine.open()
        guardMerges(note: CrashRecorder.watchThread(), recordFatalError: CrashRecorder.recordFatalError)
        adopt(quarantine.mergePolicy)
    }

    /// Removes the obsolete entries, and applies the rest to the store. Returns true if work was released.
    @discardableResult
    func review(_ quarantine: Quarantine) -> Bool {
        // This may read the database, so it runs outside of the quarantine's lock.
        let obsolete = quarantine.state.withLock { $0.list.entries }.map(\.work).filter { $0.isObsolete(in: self) }
        quarantine.prune { obsolete.contains($0) }
        return adopt(quarantine.mergePolicy)
    }
}

extension NodeRuntime {
    private static let reviewPeriod = Duration.seconds(1)
    /// After this many reviews, sync requests quarantined versions again. An overwritten version then arrives empty, which closes its gap.
    private static let reviewsPerFetch = 60

    /// Nil when the runtime was configured without one.
    package var quarantine: Quarantine? { driver.configuration.quarantine }

    /// Releases the entry with this `QuarantineReport.id`, or all entries, and returns them. The work is retried by the next review, so
    /// that the caller can answer before it crashes again.
    package func releaseFromQuarantine(_ id: String?) async throws(StoreError) -> [QuarantinedItem] {
        try await writer.request(lane: .control, timeout: nil) { [quarantine] (_: Store) throws(StoreError) in
            (quarantine?.retry(id) ?? []).map { QuarantinedItem($0) }
        }
    }

    package var quarantinedItems: [QuarantinedItem] { quarantine?.reports.map { QuarantinedItem($0) } ?? [] }

    /// Keeps the store consistent with the quarantine. Entries are added only at startup, so this stops when none is left.
    func keepReviewingQuarantine() {
        guard let quarantine, !quarantine.isEmpty else { return }
        Task { [writer, driver] in
            for count in 1... {
                try await Task.sleep(for: Self.reviewPeriod)
                let isLast = quarantine.isEmpty
                let hasReleased = try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
                    store.review(quarantine)
                }
                let isFetchDue = count % Self.reviewsPerFetch == 0 && quarantine.reports.contains { $0.entry.work.kind == .version }
                if hasReleased || isFetchDue { driver.loop.execute { driver.storeUpdated(StoreUpdate(mayAcceptRefused: true)) } }
                if isLast { return }
            }
        }
    }
}

extension QuarantinedItem {
    fileprivate init(_ report: QuarantineReport) {
        self.init(
            id: report.id, work: report.entry.work, template: report.template, cause: report.cause, crashes: Int(report.entry.crashes),
            since: report.since, problem: report.problem)
    }
}

extension TelemetrySnapshot {
    /// Counts quarantined versions as gaps, also those that no peer has offered since the start and those that are buffered here.
    mutating func include(quarantined: [GuardedWork], beside ledger: VersionLedger) {
        self.quarantined = quarantined.count
        for name in quarantined.compactMap(\.version) where !ledger.isComplete(name.actor, name.version) {
            let place = progress.firstIndex { $0.actor >= name.actor } ?? progress.count
            if place == progress.count || progress[place].actor != name.actor {
                progress.insert(Progress(actor: name.actor, head: 0, needs: IntervalSet(), partials: []), at: place)
            }
            guard !progress[place].needs.contains(name.version) else { continue }
            progress[place].needs.insert(name.version)
            progress[place].head = max(progress[place].head, name.version)
            if gaps < .max { gaps += 1 }
        }
    }
}
