/// The decoded attributes that the state machines need for every message: a member's features and its region.
struct MemberTraits: Hashable, Sendable {
    var features: MemberFeatures = []
    /// A hash of the member's configured or detected region; 0 if it has none.
    var region: UInt64 = 0

    init() {}

    init(_ attributes: MemberAttributes) {
        features = attributes.features
        guard let name = attributes[.region] else {
            var found = ByteReader(attributes[.foundRegion] ?? [])
            if found.remaining >= 8, let hash = try? found.readUInt64() { region = hash }
            return
        }
        var hasher = Fingerprint.Hasher(seed: 0x7265_6769_6F6E)
        name.withUnsafeBytes { hasher.combine($0) }
        region = hasher.finish().low | 1
    }
}
