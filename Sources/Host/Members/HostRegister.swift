import PatinaProtocol

/// A host that a node has known at some time, with what is needed to remove it.
package struct RememberedHost: Hashable, Sendable {
    package var record: MemberRecord
    package var name: String?
    /// The keys in the host's attributes.
    package var advertisedKeys: [PublicKeyID] = []
    /// The keys that connections with the host showed. Older releases advertise none.
    package var observedKeys: [PublicKeyID] = []
    /// The keys that the host advertised before its current ones, oldest first. Their certificates may still be valid.
    package var earlierKeys: [PublicKeyID] = []
    package var isEphemeral = false
    /// This node has changed its cluster ID since it last heard of the host.
    package var isLeftBehind = false
    /// The host has not left gracefully, and this node has not given up on it (`MissingHosts`).
    var isExpected = false
    /// The host last had `MemberFeatures.migrationsNeedAllHosts`.
    var requiresAllHosts = false
    /// When this node learned of the host's last run, in milliseconds since 1970.
    package var metAt: Int64

    package init(_ record: MemberRecord, name: String? = nil, metAt: Int64 = 0) {
        (self.record, self.name, self.metAt) = (record, name, metAt)
    }

    /// Every key that the host may have. A compromised host may advertise other keys than it uses.
    package var keys: [PublicKeyID] {
        (advertisedKeys + observedKeys + earlierKeys).reduce(into: []) { keys, key in if !keys.contains(key) { keys.append(key) } }
    }

    /// The keys that the host depends on. An observed key may be that of an earlier host at the same address.
    package var keysInUse: [PublicKeyID] { advertisedKeys.isEmpty ? observedKeys : advertisedKeys }
}

/// What a node knows about the identities of present and former hosts.
package struct HostRegister: Hashable, Sendable {
    /// All other hosts, including forgotten ones, in ascending order of actor.
    package var hosts: [RememberedHost] = []
    /// The versions that were lost with their writers.
    package var lostVersions: [ActorID: IntervalSet] = [:]
    /// This node verifies the certificates of its peers, so it can refuse a revoked one.
    package var usesMutualTLS = false
    package var ownKeys: [PublicKeyID] = []
    /// The keys of the trusted roots and of the known intermediate CAs.
    package var caKeys: Set<PublicKeyID> = []
    /// The peers that have refused this host because its certificate is revoked.
    package var refusingPeers: [Address] = []

    package init() {}
}
