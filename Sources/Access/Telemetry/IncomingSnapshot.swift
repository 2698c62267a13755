import PatinaProtocol

/// How far the copy of a database has got that a node takes (`docs/internals/snapshot-transfer.md`).
package struct IncomingSnapshot: Hashable, Sendable {
    package let giver: Address
    /// Of the giver's database. No index travels, so a copy mostly has fewer; nobody knows how many before it is made.
    package let databaseBytes: UInt64
    /// What has come, before compression.
    package var bytes: UInt64
    /// All has come, and local transactions wait for the one that installs it.
    package var isInstalling = false

    package init(giver: Address, databaseBytes: UInt64, bytes: UInt64) {
        (self.giver, self.databaseBytes, self.bytes) = (giver, databaseBytes, bytes)
    }
}
