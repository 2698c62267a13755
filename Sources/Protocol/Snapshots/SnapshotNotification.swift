/// The progress of a snapshot transfer, reported to the engine for logs, metrics and simulation reports.
package enum SnapshotNotification: Hashable, Sendable {
    /// This node starts to receive a snapshot at `offset`, which is above 0 when a transfer is resumed.
    case begun(sender: Address, offset: UInt64, databaseBytes: UInt64)
    case installed(sender: Address, bytes: UInt64)
    /// No transfer was started, and sync continues with versions.
    case declined(reason: String)
    /// A started transfer was abandoned, and sync continues with versions.
    case abandoned(reason: String)
    /// This node starts to make a snapshot for other nodes, or has failed to make it.
    case making(databaseBytes: UInt64)
    case notMade(reason: String)
}
