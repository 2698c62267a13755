import PatinaCore

/// A row of `__patina_versions`: the metadata of a complete version, and its key list (the rows that it touched).
struct StoredVersion {
    let actor: ActorID
    let site: Int
    let version: UInt64
    let timestamp: HybridTimestamp
    var lastSequence: UInt64
    var keys: [UInt8]
}
