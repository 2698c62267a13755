import PatinaCore

/// A kind of background work that a store performs while it is idle.
public enum MaintenanceTask: Hashable, Sendable, CaseIterable {
    /// Flushes the clocks of recent local versions to the clock tables (`Sources/Store/storage-format.md`).
    case clocks
    /// Collects the tombstones that are older than `StoreOptions.tombstoneRetention` or their `TombstoneRule` allows.
    case tombstones
    /// Removes the key lists of versions that are completely overwritten.
    case keyLists
    /// Deletes expired entries of the write log, and returns free pages to the file system.
    case vacuum
    /// Records in the database the versions that changed nothing because they lost every conflict.
    case ledger
}
