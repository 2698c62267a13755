import PatinaCore

/// A row of `__patina_versions`: the metadata and the key list of a complete version.
struct StoredVersion {
    let actor: ActorID
    let site: Int
    let version: UInt64
    let timestamp: HybridTimestamp
    var lastSequence: UInt64
    var keys: [UInt8]
}
