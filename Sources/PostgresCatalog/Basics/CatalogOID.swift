import PatinaCore

/// The OIDs of fixed objects, and the source of all others.
struct CatalogOID {
    static let systemNamespace: UInt32 = 11
    static let publicNamespace: UInt32 = 2200
    static let informationSchema: UInt32 = 13207
    static let namespaces: [(name: String, oid: UInt32)] = [
        ("pg_toast", 99), ("pg_catalog", systemNamespace), ("public", publicNamespace), ("information_schema", informationSchema),
    ]
    static let collations: [(name: String, oid: UInt32)] = [("default", 100), ("C", 950), ("POSIX", 951), ("ucs_basic", 12340)]
    static let systemRole: UInt32 = 10
    static let sessionRole: UInt32 = 16384
    static let database: UInt32 = 16385
    static let defaultTablespace: UInt32 = 1663
    static let (pgType, pgProc, pgClass): (UInt32, UInt32, UInt32) = (1247, 1255, 1259)
    static let (pgAttrdef, pgConstraint, pgNamespace): (UInt32, UInt32, UInt32) = (2604, 2606, 2615)
    static let pgRewrite: UInt32 = 2618

    static let pgExtension: UInt32 = 3079

    /// Clients write OIDs into SQL as int4 constants, so they stay below 2^31.
    private static let range: Range<UInt32> = 100_000..<0x7FFF_FFFF
    private var taken: Set<UInt32> = []
    /// The offsets that `make` has assigned, in order, and how often one was taken already.
    private(set) var assigned: [UInt32] = []
    private(set) var collisions = 0

    static func hash(_ parts: [String]) -> Fingerprint {
        var hasher = Fingerprint.Hasher()
        for part in parts { hasher.combine(part) }
        return hasher.finish()
    }

    /// An OID that depends only on the object's ids, so that it is the same on every node and after a restart or a rename. The later of
    /// two objects whose hashes collide gets the next free number.
    mutating func make(_ parts: String...) -> UInt32 {
        var offset = UInt32(Self.hash(parts).low % UInt64(Self.range.count))
        while !taken.insert(offset).inserted { (offset, collisions) = ((offset + 1) % UInt32(Self.range.count), collisions + 1) }
        assigned.append(offset)
        return Self.range.lowerBound + offset
    }

    /// Takes offsets that another source has assigned without a collision. Returns false, and takes none, if one is not free here.
    mutating func take(_ offsets: [UInt32]) -> Bool {
        guard !offsets.contains(where: taken.contains) else { return false }
        taken.formUnion(offsets)
        return true
    }
}
