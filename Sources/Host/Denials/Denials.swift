import PatinaProtocol

/// Everything by which a host refuses hosts, tokens and other clusters, or knows that it is refused. It is kept in a file of its own,
/// which outlives the database (`Sources/Host/host-state.md`).
package struct Denials: Equatable, Sendable {
    /// The host to which the denials belong. A machine may become another host without losing the file.
    package struct Owner: Equatable, Sendable {
        var actor: ActorID
        /// Empty without mTLS.
        var keys: [PublicKeyID]
        var bootstrap: [String]

        package init(actor: ActorID, keys: [PublicKeyID], bootstrap: [String]) {
            (self.actor, self.keys, self.bootstrap) = (actor, keys, bootstrap)
        }
    }

    var owner: Owner?
    var identity: ClusterIdentity?
    var reports = RemovalReports()
    var records = DenialRecords()

    package init() {}

    var isEmpty: Bool { identity == nil && reports.isEmpty && records.all.isEmpty }

    /// Passes the denials on to the host that is starting. Those of tokens always stay, because a token's ID is never used again.
    ///
    /// - Parameter isDatabaseNew: the database was not restored, and has never synced.
    mutating func pass(to new: Owner, isDatabaseNew: Bool) {
        defer { owner = new }
        guard let old = owner else { return }
        let hasKeys = !old.keys.isEmpty && !new.keys.isEmpty
        let hasOtherKeys = hasKeys && !old.keys.contains(where: new.keys.contains)
        let removals = records.all.compactMap { HostRemoval($0) } + [reports.notice].compactMap { $0 }
        func isRemoved(_ host: Owner) -> Bool { removals.contains { $0.bars(host.actor, keys: host.keys) } }
        // While it was cut off, the former host may have removed the very members that the new one joins.
        if hasOtherKeys || (!hasKeys && isDatabaseNew && old.actor != new.actor) || (isRemoved(old) && !isRemoved(new)) {
            records.forgetHosts()
            reports = RemovalReports()
        }
        // Bootstrapping joins two identities, so a machine that took its identity to another cluster would let the two merge.
        if hasOtherKeys || (old.bootstrap != new.bootstrap && !old.bootstrap.contains(where: new.bootstrap.contains)) { identity = nil }
    }
}

// MARK: - The file (`Sources/Store/storage-format.md`)

extension Denials {
    private static let header = Array("patina-denials 1\n".utf8)
    private static let checksumBytes = 16

    private enum Tag: UInt8 {
        case owner = 1
        case identity, notice, refusal, record
    }

    var bytes: [UInt8] {
        var file = ByteWriter()
        file.write(contentsOf: Self.header)
        func add(_ tag: Tag, _ body: (inout ByteWriter) -> Void) {
            file.write(tag.rawValue)
            file.writeRecord(body)
        }
        if let owner {
            add(.owner) { entry in
                entry.write(owner.actor)
                entry.writeBytes(owner.keys.flatMap(\.bytes))
                entry.writeRecord { list in for text in owner.bootstrap { list.writeString(text) } }
            }
        }
        if let identity { add(.identity) { $0.write(identity.bits) } }
        if let notice = reports.notice { add(.notice) { notice.write(to: &$0) } }
        for refusal in reports.refusals {
            add(.refusal) { entry in
                entry.write(refusal.actor)
                entry.write(refusal.address)
                entry.writeBytes(refusal.key.bytes)
                entry.writeBytes(refusal.chain.flatMap(\.bytes))
            }
        }
        for record in records.all {
            add(.record) { entry in
                entry.writeString(record.kind.name)
                entry.writeString(record.key)
                entry.writeBytes(record.value)
            }
        }
        return file.bytes + Self.checksum(of: file.bytes)
    }

    /// Skips the entries and the trailing fields that a later release has added.
    package init(bytes: [UInt8]) throws(MalformedInput) {
        let content = Array(bytes.dropLast(Self.checksumBytes))
        guard content.starts(with: Self.header) else { throw MalformedInput("its format is unknown") }
        guard Self.checksum(of: content)[...] == bytes[content.count...] else { throw MalformedInput("its checksum is wrong") }
        var (file, all) = (ByteReader(content[Self.header.count...]), [ClusterRecord]())
        while !file.isAtEnd {
            let tag = Tag(rawValue: try file.readByte())
            var entry = try file.readRecord()
            switch tag {
            case .owner:
                var host = Owner(actor: try entry.readActor(), keys: PublicKeyID.list(try entry.readBytes()), bootstrap: [])
                var list = try entry.readRecord()
                while !list.isAtEnd { host.bootstrap.append(try list.readString()) }
                owner = host
            case .identity: identity = ClusterIdentity(bits: try entry.readUInt64())
            case .notice: reports.notice = try HostRemoval(from: &entry)
            case .refusal:
                let (actor, address) = (try entry.readActor(), try entry.readAddress())
                guard let key = PublicKeyID(bytes: try entry.readBytes()) else { throw MalformedInput("a key ID has the wrong length") }
                reports.add(.init(actor: actor, address: address, key: key, chain: PublicKeyID.list(try entry.readBytes())))
            case .record:
                let (kind, key) = (try entry.readString(), try entry.readString())
                all.append(ClusterRecord(kind: .init(kind), key: key, value: Array(try entry.readBytes())))
            case nil: break
            }
        }
        records = DenialRecords(all)
    }

    static func checksum(of content: [UInt8]) -> [UInt8] {
        var (hasher, writer) = (Fingerprint.Hasher(), ByteWriter())
        hasher.combine(content)
        writer.write(hasher.finish())
        return writer.bytes
    }
}
