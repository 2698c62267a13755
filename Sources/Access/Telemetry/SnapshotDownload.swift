import PatinaProtocol

/// The progress of a snapshot transfer that this node is receiving (`docs/internals/anti-entropy.md`).
package struct SnapshotDownload: Hashable, Sendable {
    package let sender: Address
    /// The size of the sender's database. Indexes are not transferred, so the snapshot is usually smaller; its size is not known in
    /// advance.
    package let databaseBytes: UInt64
    /// Uncompressed bytes received so far.
    package var bytes: UInt64
    /// The transfer is complete, and local transactions are blocked while the snapshot is installed.
    package var isInstalling = false

    package init(sender: Address, databaseBytes: UInt64, bytes: UInt64) {
        (self.sender, self.databaseBytes, self.bytes) = (sender, databaseBytes, bytes)
    }
}
