import PatinaProtocol

/// The names and keys of all hosts that a node has known, and the versions that were lost with them. Unlike the protocol's member table,
/// it survives restarts and outlasts a member, so that a host can be removed long after it has died.
package struct KnownHosts {
    /// The maximum number of hosts that are kept although they are no longer members.
    static let formerLimit = 4_096
    /// The maximum number of a host's earlier keys. The oldest are kept, so a compromised host cannot displace them with invented ones.
    static let earlierKeyLimit = 16
    /// The maximum number of writers whose lost versions are kept, and of the ranges for each.
    static let lossLimit = 256

    private static let format: UInt8 = 1

    package private(set) var hosts: [ActorID: RememberedHost] = [:]
    package private(set) var lostVersions: [ActorID: IntervalSet] = [:]
    /// `bytes` differs from what was stored.
    var hasChanged = false

    /// Restores what an earlier process knew. Decoding stops at the first invalid entry.
    init(bytes: [UInt8] = []) {
        var reader = ByteReader(bytes)
        guard (try? reader.readByte()) == Self.format, var list = try? reader.readRecord() else { return }
        while !list.isAtEnd, let host = try? Self.readHost(&list) { hosts[host.record.actor] = host }
        guard var losses = try? reader.readRecord() else { return }
        while let actor = try? losses.readActor(), let first = try? losses.readVarint(), let last = try? losses.readVarint(), first <= last
        {
            _ = note(lost: IntervalSet(first...last), of: actor)
        }
        hasChanged = false
    }

    package var sortedHosts: [RememberedHost] { hosts.keys.sorted().compactMap { hosts[$0] } }

    /// The permanent hosts that may return and are none of these members. The protocol soon forgets a member that has left, but that one
    /// may only be stopped. It counts until it is removed or replaced.
    func permanentHosts(besides members: [Member], removals: [HostRemoval]) -> [RememberedHost] {
        let (listed, successors) = (Set(members.map(\.record.actor)), Successors(among: members))
        let removals = Dictionary(grouping: removals, by: \.actor)
        let unlisted = hosts.filter { actor, host in
            !host.isEphemeral && !host.isLeftBehind && !listed.contains(actor) && !successors.replace(host.record.address, named: host.name)
                && !(removals[actor] ?? []).contains { $0.covers(host.record) }
        }
        return unlisted.keys.sorted().compactMap { unlisted[$0] }
    }

    // MARK: Inputs

    /// - Parameters:
    ///   - attributes: empty if they are not known.
    ///   - wall: milliseconds since 1970.
    mutating func note(_ record: MemberRecord, _ attributes: MemberAttributes, wall: Int64) {
        var host = hosts[record.actor] ?? RememberedHost(record, metAt: wall)
        if host.record.generation != record.generation { host.metAt = wall }
        (host.record, host.isLeftBehind) = (record, false)
        // The attributes in a health report have no features.
        if !attributes.features.isEmpty { host.requiresAllHosts = attributes.features.contains(.migrationsNeedAllHosts) }
        if !attributes.isEmpty {
            (host.name, host.isEphemeral) = (attributes.host, attributes.isEphemeral)
            // A rollback to an older release does not change the host's keys.
            let keys = Array(attributes.keyIDs.prefix(HostRemoval.keyLimit))
            if !keys.isEmpty {
                let dropped = host.advertisedKeys.filter { !keys.contains($0) && !host.earlierKeys.contains($0) }
                host.earlierKeys += dropped.prefix(max(0, Self.earlierKeyLimit - host.earlierKeys.count))
                host.advertisedKeys = keys
            }
        }
        set(host)
    }

    package mutating func note(observed keys: [PublicKeyID], of actor: ActorID) {
        guard var host = hosts[actor], !keys.isEmpty else { return }
        host.observedKeys = Set(keys).sorted()
        set(host)
    }

    mutating func note(isExpected: Bool, of actor: ActorID) {
        guard var host = hosts[actor] else { return }
        host.isExpected = isExpected
        set(host)
    }

    /// The node moves to another cluster.
    mutating func leaveAllBehind() {
        for actor in hosts.keys.sorted() { hosts[actor]?.isLeftBehind = true }
        hasChanged = true
    }

    /// Returns those of the versions that were not known to be lost.
    mutating func note(lost versions: IntervalSet, of actor: ActorID) -> IntervalSet {
        var all = lostVersions[actor] ?? IntervalSet()
        let new = versions.subtracting(all)
        all.insert(new)
        if !new.isEmpty, all.ranges.count <= Self.lossLimit, lostVersions[actor] != nil || lostVersions.count < Self.lossLimit {
            (lostVersions[actor], hasChanged) = (all, true)
        }
        return new
    }

    /// Drops the former hosts that exceed the limit: ephemeral ones before the others, and of each kind the oldest first.
    mutating func trim(isMember: (ActorID) -> Bool) {
        guard hosts.count > Self.formerLimit else { return }
        let former = sortedHosts.filter { !isMember($0.record.actor) }.sorted {
            $0.isEphemeral == $1.isEphemeral ? ($0.metAt, $0.record.actor) > ($1.metAt, $1.record.actor) : $1.isEphemeral
        }
        for host in former.dropFirst(Self.formerLimit) { (hosts[host.record.actor], hasChanged) = (nil, true) }
    }

    private mutating func set(_ host: RememberedHost) {
        if hosts.updateValue(host, forKey: host.record.actor) != host { hasChanged = true }
    }

    // MARK: Bytes

    var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.format)
        writer.writeRecord { list in
            for host in sortedHosts { list.writeRecord { Self.write(host, to: &$0) } }
        }
        writer.writeRecord { list in
            for actor in lostVersions.keys.sorted() {
                for range in lostVersions[actor]?.ranges ?? [] {
                    list.write(actor)
                    list.writeVarint(range.lowerBound)
                    list.writeVarint(range.upperBound)
                }
            }
        }
        return writer.bytes
    }

    private static func write(_ host: RememberedHost, to writer: inout ByteWriter) {
        writer.write(host.record.actor)
        writer.write(host.record.address)
        writer.writeVarint(host.record.generation)
        writer.writeString(host.name ?? "")
        writer.writeVarint(UInt64(clamping: host.metAt))
        let flags: UInt8 = (host.isEphemeral ? 1 : 0) | (host.isLeftBehind ? 2 : 0) | (host.isExpected ? 4 : 0)
        writer.write(host.requiresAllHosts ? flags | 8 : flags)
        for keys in [host.advertisedKeys, host.observedKeys, host.earlierKeys] { writer.writeBytes(keys.flatMap(\.bytes)) }
    }

    private static func readHost(_ reader: inout ByteReader) throws(MalformedInput) -> RememberedHost {
        var fields = try reader.readRecord()
        let record = MemberRecord(actor: try fields.readActor(), address: try fields.readAddress(), generation: try fields.readVarint())
        let name = try fields.readString()
        var host = RememberedHost(record, name: name.isEmpty ? nil : name, metAt: Int64(clamping: try fields.readVarint()))
        let flags = try fields.readByte()
        (host.isEphemeral, host.isLeftBehind, host.isExpected) = (flags & 1 != 0, flags & 2 != 0, flags & 4 != 0)
        host.requiresAllHosts = flags & 8 != 0
        host.advertisedKeys = PublicKeyID.list(try fields.readBytes())
        host.observedKeys = PublicKeyID.list(try fields.readBytes())
        if !fields.isAtEnd { host.earlierKeys = PublicKeyID.list(try fields.readBytes()) }
        return host
    }
}
