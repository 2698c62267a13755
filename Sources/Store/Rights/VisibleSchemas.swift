/// The cache of `VisibleSchema`s of one connection, bounded by memory. Tokens that see the same tables share an entry.
struct VisibleSchemas {
    private let purpose: VisibleSchema.Purpose
    /// The entry in use is kept even if it is larger than this.
    private let byteLimit: Int
    /// The entry that was used last is at the end.
    private var known: [VisibleSchema] = []
    /// The memory of all entries but the last, which may still grow.
    private var settledBytes = 0
    /// The state of a linear congruential generator: the store uses no global randomness.
    private var seed: UInt64 = 0
    private(set) var version: Int64?

    init(for purpose: VisibleSchema.Purpose, byteLimit: Int) { (self.purpose, self.byteLimit) = (purpose, byteLimit) }

    var bytes: Int { settledBytes + (known.last?.bytes ?? 0) }

    /// - Parameter version: of the schema, in the snapshot that `real` has open.
    mutating func schema(for rights: Rights, of real: Connection, version: Int64) throws(StoreError) -> VisibleSchema {
        if version != self.version {
            forget()
            self.version = version
        }
        let schema: VisibleSchema
        if let place = known.lastIndex(where: { $0.rights.seesTheSame(as: rights, for: purpose) }) {
            settledBytes = bytes - known[place].bytes
            known.swapAt(place, known.count - 1)
            schema = known[known.count - 1]
            schema.adopt(rights)
        } else {
            // The schema belongs to the connection, so it is not charged to the current statement.
            schema = try QueryMemory.uncharged {
                Result { () throws(StoreError) in try VisibleSchema(rights, for: purpose, of: real) }
            }.get()
            settledBytes = bytes
            known.append(schema)
        }
        while bytes > byteLimit, known.count > 1 { evict() }
        return schema
    }

    /// Evicts a random entry. LRU would miss on every request once tokens that alternate need one entry more than fits.
    private mutating func evict() {
        seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        settledBytes -= known.remove(at: Int(seed >> 33) % (known.count - 1)).bytes
    }

    mutating func forget() { (known, settledBytes, version) = ([], 0, nil) }
}
