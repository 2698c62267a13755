import PatinaProtocol

/// The keys that the cluster has admitted. Signers renew their certificates, and rotations and the removal of a signer exempt them.
///
/// Seeing a member adds or extends its entry, but forgetting it changes nothing. Times are seconds since 1970. An expired entry stays
/// until newer ones displace it, so that a wrong clock deletes nothing.
struct AdmissionRegister: Hashable, Sendable {
    enum Limits {
        /// The entries of permanent hosts, and of ephemeral ones. Together they stay below the limit of one kind of record.
        static let (permanent, ephemeral) = (8_192, 4_096)
        /// The records that one transaction changes.
        static let changes = 256
        /// How long a host can always be away.
        static func absence(isEphemeral: Bool) -> Int { (isEphemeral ? 1 : 730) * 86_400 }
        /// An entry lasts this much longer, so it is rewritten only once in this time.
        static func margin(isEphemeral: Bool) -> Int { (isEphemeral ? 1 : 30) * 86_400 }
        /// Expiry is rounded to this, so that signers that see the same host write the same entry.
        static let granularity = 3_600
    }

    private var byID: [String: Admission] = [:]

    init(_ entries: [Admission] = []) { merge(entries) }

    var entries: [Admission] { byID.keys.sorted().compactMap { byID[$0] } }

    // unordered: a count.
    var permanentCount: Int { byID.values.count { !$0.isEphemeral } }

    // MARK: Decisions

    /// Whether a present member has no entry yet.
    func lacksAny(of members: [KnownHost]) -> Bool {
        // unordered: they become a set.
        let listed = Set(byID.values.compactMap(\.member?.actor))
        return members.contains { $0.isPresent && !$0.keys.isEmpty && !listed.contains($0.actor) }
    }

    func admitted(at now: Int) -> [Admission] { entries.filter { now < $0.expires } }

    /// - Parameter removed: a host that is about to be removed.
    func keys(at now: Int, without removed: ActorID? = nil) -> Set<PublicKeyID> {
        Set(admitted(at: now).filter { removed == nil || $0.member?.actor != removed }.flatMap(\.keys))
    }

    /// The admitted hosts with a key that no present member has, permanent ones first.
    func absent(from members: [KnownHost], at now: Int) -> [Admission] {
        let present = Set(members.filter(\.isPresent).flatMap(\.keys))
        let all = admitted(at: now).filter { !$0.keys.allSatisfy(present.contains) }
        return all.filter { !$0.isEphemeral } + all.filter(\.isEphemeral)
    }

    /// The members, followed by the admitted hosts that they do not include.
    func hosts(including members: [KnownHost], at now: Int) -> [KnownHost] {
        let listed = Set(members.map(\.actor))
        return members
            + absent(from: members, at: now).compactMap { entry -> KnownHost? in
                guard let member = entry.member, !listed.contains(member.actor) else { return nil }
                return KnownHost(
                    actor: member.actor, address: member.address, name: entry.name.isEmpty ? nil : entry.name, keys: entry.keys,
                    isPresent: false, isEphemeral: entry.isEphemeral)
            }
    }

    // MARK: Changing

    /// Of two entries with the same revision, the one in `others` wins. Signers therefore converge on what the records say.
    mutating func merge(_ others: [Admission]) {
        for entry in others where entry.revision >= byID[entry.id]?.revision ?? 0 { byID[entry.id] = entry }
    }

    /// Admits the key of a joining host. It counts as ephemeral until the host is seen as a member.
    mutating func admit(_ key: PublicKeyID, name: String, at now: Int) {
        let entry = Admission(keys: [key], name: name, member: nil, isEphemeral: true, expires: Self.expiry(now, isEphemeral: true))
        if let entry { update(entry, at: now) }
    }

    /// Admits a host that was a member at `time`. What is known of an absent host may be outdated, so it only fills a gap.
    mutating func note(_ host: KnownHost, at time: Int) {
        let entry = Admission(
            keys: host.keys, name: host.name ?? "", member: .init(actor: host.actor, address: host.address), isEphemeral: host.isEphemeral,
            expires: Self.expiry(time, isEphemeral: host.isEphemeral))
        if let entry, host.isPresent || byID[entry.id] == nil { update(entry, at: time) }
    }

    private mutating func update(_ entry: Admission, at now: Int) {
        var new = entry
        if let old = byID[entry.id] {
            new.revision = old.revision
            new.formerKeys = (old.formerKeys + old.keys).filter { !entry.keys.contains($0) }.suffix(Admission.formerKeyLimit)
            let lastsLongEnough = old.expires > now + Limits.absence(isEphemeral: old.isEphemeral)
            if lastsLongEnough, old.isEphemeral == new.isEphemeral { new.expires = old.expires }
            if new != old, new.revision < .max { new.revision += 1 }
        }
        byID[entry.id] = new
    }

    private static func expiry(_ now: Int, isEphemeral: Bool) -> Int {
        now - now % Limits.granularity + Limits.absence(isEphemeral: isEphemeral) + Limits.margin(isEphemeral: isEphemeral)
    }

    /// Drops removed hosts, joining hosts that have become members, and beyond the limits the entries that expire first. The result
    /// depends only on replicated facts, so one signer does not keep restoring what another deletes.
    mutating func prune(removed: Set<ActorID>, isRevoked: (PublicKeyID) -> Bool) {
        let all = entries
        let memberKeys = Set(all.filter { $0.member != nil }.flatMap(\.keys))
        let valid = all.filter { entry in
            let isObsolete = entry.member.map { removed.contains($0.actor) } ?? memberKeys.contains(entry.keys[0])
            return !isObsolete && !entry.keys.allSatisfy(isRevoked)
        }
        let ranked = valid.enumerated().sorted { ($1.element.expires, $0.offset) < ($0.element.expires, $1.offset) }.map(\.element)
        self = AdmissionRegister(Array(ranked.filter { !$0.isEphemeral }.prefix(Limits.permanent)))
        merge(Array(ranked.filter(\.isEphemeral).prefix(Limits.ephemeral)))
    }

    // MARK: Storing

    /// The next changes that bring the records in line with this register. Deletions come first, because they make room.
    func changes(from recorded: [Admission]) -> [ClusterRecordChange] {
        let known = Set(recorded)
        let deletions = recorded.filter { byID[$0.id] == nil }.map { ClusterRecordChange.delete(.admission, key: $0.id) }
        let additions = entries.filter { !known.contains($0) }.prefix(Limits.changes).map { ClusterRecordChange.put($0.record) }
        return Array((deletions + additions).prefix(Limits.changes))
    }

    /// A signer's own copy: the value of each record, after its length.
    var bytes: [UInt8] {
        var writer = ByteWriter()
        for entry in entries { writer.writeBytes(entry.record.value) }
        return writer.bytes
    }

    /// Skips unreadable entries, which the records and the members restore.
    init(bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        while let value = try? reader.readBytes() {
            if let entry = try? Admission(bytes: value) { merge([entry]) }
        }
    }
}

extension Admission {
    /// The most hosts that `lostPeers` returns.
    private static let lostPeerLimit = 16

    /// The other hosts in a signer's own copy of the register, permanent ones first. Empty if the signer has had no other actor ID.
    package static func lostPeers(in register: [UInt8], of actor: ActorID, keys: [PublicKeyID], at now: Int)
        -> [(address: Address, isEphemeral: Bool)]
    {
        let members = AdmissionRegister(bytes: register).admitted(at: now).filter { $0.member != nil }
        let isOwn = { (entry: Admission) in entry.member?.actor == actor || entry.keys.contains(where: keys.contains) }
        guard members.filter(isOwn).map(\.member?.actor) != [actor] else { return [] }
        let others = members.filter { !isOwn($0) }
        var seen = Set<Address>()
        let peers = (others.filter { !$0.isEphemeral } + others.filter(\.isEphemeral)).compactMap { entry in
            entry.member.flatMap { seen.insert($0.address).inserted ? (address: $0.address, isEphemeral: entry.isEphemeral) : nil }
        }
        return Array(peers.prefix(lostPeerLimit))
    }
}
