/// An operator's decision that a member is gone. It is stored as a `ClusterRecord`, so it reaches every node, including those that are cut
/// off or join later (`docs/internals/membership.md`).
package struct HostRemoval: Hashable, Sendable {
    /// The maximum number of keys in one removal, and in a member's attributes.
    package static let keyLimit = 2

    package enum Scope: Hashable, Sendable {
        /// The actor is never a member again.
        case permanent
        /// The actor is forgotten while it is down or has left, unless it has restarted since. It may return.
        case forgotten(throughGeneration: UInt64)
    }

    package var actor: ActorID
    /// The member's host name; empty if it was not known.
    package var name: String
    package var scope: Scope
    /// The keys that were revoked with a permanent removal. Any member that advertises one of them is removed too, so this must not list a
    /// key that the host shares with others.
    package var keys: [PublicKeyID]
    /// The member that recorded the removal, and its host name.
    package var author: ActorID
    package var authorName: String
    /// Milliseconds since 1970, by the author's clock. For display only.
    package var time: UInt64

    /// Truncates the names to `MemberAttributes.textLimit` bytes, and the keys to `keyLimit`.
    package init(
        actor: ActorID, name: String, scope: Scope, keys: [PublicKeyID] = [], author: ActorID, authorName: String = "", time: UInt64 = 0
    ) {
        self.actor = actor
        self.name = MemberAttributes.truncated(name)
        self.scope = scope
        self.keys = scope == .permanent ? Array(keys.prefix(Self.keyLimit)) : []
        self.author = author
        self.authorName = MemberAttributes.truncated(authorName)
        self.time = time
    }

    package var isPermanent: Bool { scope == .permanent }

    /// The key includes the scope and the author, so no removal overwrites a different one.
    package var record: ClusterRecord {
        var writer = ByteWriter()
        write(to: &writer)
        let extent = if case .forgotten(let generation) = scope { "\(generation)" } else { "permanent" }
        return ClusterRecord(kind: .removal, key: "\(actor.hexadecimal)/\(extent)/\(author.hexadecimal)", value: writer.bytes)
    }

    /// Returns nil if the record is of another kind, is malformed, or has a format that this release does not know.
    package init?(_ record: ClusterRecord) {
        var reader = ByteReader(record.value)
        guard record.kind == .removal, let removal = try? HostRemoval(from: &reader) else { return nil }
        self = removal
    }

    private static let format: UInt8 = 1

    package func write(to writer: inout ByteWriter) {
        writer.write(Self.format)
        writer.write(actor)
        writer.write(UInt8(isPermanent ? 0 : 1))
        if case .forgotten(let generation) = scope { writer.writeVarint(generation) }
        writer.writeString(name)
        writer.writeVarint(UInt64(keys.count))
        for key in keys { writer.write(contentsOf: key.bytes) }
        writer.write(author)
        writer.writeString(authorName)
        writer.writeVarint(time)
    }

    /// Leaves any fields that a newer release has appended unread.
    package init(from reader: inout ByteReader) throws(MalformedInput) {
        guard try reader.readByte() == Self.format else { throw MalformedInput("a removal has an unknown format") }
        let actor = try reader.readActor()
        var scope = Scope.permanent
        if try reader.readCount(limit: 1, of: "the scope of a removal") == 1 {
            scope = .forgotten(throughGeneration: try reader.readVarint())
        }
        let name = try Self.readName(&reader)
        var keys: [PublicKeyID] = []
        for _ in 0..<(try reader.readCount(limit: Self.keyLimit, of: "the keys of a removal")) {
            if let key = PublicKeyID(bytes: try reader.read(count: PublicKeyID.size)) { keys.append(key) }
        }
        self.init(
            actor: actor, name: name, scope: scope, keys: keys, author: try reader.readActor(), authorName: try Self.readName(&reader),
            time: min(try reader.readVarint(), 1 << 48))
    }

    private static func readName(_ reader: inout ByteReader) throws(MalformedInput) -> String {
        let name = try reader.readString()
        guard name.utf8.count <= MemberAttributes.textLimit else { throw MalformedInput("a name in a removal is too long") }
        return name
    }
}

extension ClusterRecord.Kind {
    /// The value is a `HostRemoval`.
    package static let removal = ClusterRecord.Kind("removal")
}
