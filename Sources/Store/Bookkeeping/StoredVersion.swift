import PatinaCore

/// A row of the table of versions.
struct StoredVersion {
    let actor: ActorID
    let site: Int
    let version: UInt64
    let timestamp: HybridTimestamp
    var lastSequence: UInt64
    var keys: [UInt8]
}
