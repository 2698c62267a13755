import PatinaCore

/// Reports and repairs stale indexes and other `DerivedData`.
extension Store {
    /// For the status. These sentences have no keys or values, because clients without rights to the table can read them.
    package var derivedDataProblems: [String] { derived.problems }

    /// Messages for the log about rebuilds and their failures.
    package var hasDerivedDataEvents: Bool { derived.hasEvents }

    package func takeDerivedDataEvents() -> [String] { derived.takeEvents() }

    /// Runs `body` a second time if it fails on a corrupt index, which `write` has repaired by then.
    @inline(__always)
    func retryingAfterIndexRepair<Result>(_ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        do throws(StoreError) { return try body() } catch {
            guard error.isCorruptIndex, failure == nil else { throw error }
            return try body()
        }
    }

    /// Rebuilds all indexes. It must be called outside of a transaction.
    func repairIndexes() {
        guard !derived.isRebuilding, failure == nil else { return }
        defer { indexAlarm.reset() }
        // An overwritten file causes the same error, and must not be written to.
        if files.isWatching { checkFiles(hasFailed: true) }
        guard failure == nil else { return }
        do throws(StoreError) { try derived.repairIndexes(self) } catch { note(error) }
    }
}
