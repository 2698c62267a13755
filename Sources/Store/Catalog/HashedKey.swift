import PatinaCore

/// A placeholder key for a deleted row of which cr-sqlite 0.18 has kept only a hash. It is the packed key (NULL, hash), which no row can
/// have.
///
/// Its tombstone is stored, served and collected like any other. Later keys are hashed and compared with it (`ClockTables.readDeletion`),
/// and a node that receives such a tombstone scans the table for the row (`SchemaCleanup`).
enum HashedKey {
    static let hashBytes = 10
    /// The key in `__patina_meta` that exists once the database has had such a tombstone.
    static let metaKey = "hashed-keys"
    /// Two columns: NULL, and a blob with one byte for its length.
    private static let prefix: [UInt8] = [2, 5, 1 << 3 | 4, UInt8(hashBytes)]

    /// cr-sqlite's `hashed_pk` of a packed key.
    static func hash(of key: [UInt8]) -> [UInt8] {
        let digest = XXH3.hash128(key)
        return Array(withUnsafeBytes(of: (digest.high.bigEndian, digest.low.bigEndian)) { Array($0) }.prefix(hashBytes))
    }

    static func make(hash: [UInt8]) -> [UInt8] { prefix + hash }
    static func isOne(_ key: [UInt8]) -> Bool { key.count == prefix.count + hashBytes && key.starts(with: prefix) }
}
