import PatinaCore

/// What a store does when nobody waits for it.
public enum MaintenanceTask: Hashable, Sendable, CaseIterable {
    /// Brings the clocks that local versions left in their logs into their tables
    /// (`docs/reference/storage-format.md`, "Unflushed clocks").
    case clocks
    /// Removes tombstones that are older than `StoreOptions.tombstoneRetention`, or than their `TombstoneRule` says.
    case tombstones
    /// Removes the key lists of versions of which nothing is left.
    case keyLists
    /// Removes what is too old from the log of writes, and gives free pages back to the file system.
    case vacuum
    /// Writes down which versions are known although nothing of them won.
    case ledger
}
