import PatinaProtocol

extension ClusterRecord.Kind {
    /// An `Admission`.
    package static let admission = ClusterRecord.Kind("admission")
}

/// An entry of the `AdmissionRegister`: the keys of one host, and until when signers renew their certificates.
///
/// It is not signed, because it grants no more than a member gets by advertising a key. A renewal also needs a certificate for that key.
package struct Admission: Hashable, Sendable {
    private static let format: UInt8 = 1
    private static let (ephemeralFlag, memberFlag): (UInt8, UInt8) = (1, 2)
    /// The end of the year 9999.
    private static let latestExpiry = 253_402_300_799
    static let formerKeyLimit = 8

    struct Member: Hashable, Sendable {
        let actor: ActorID
        let address: Address
    }

    /// Never empty.
    package let keys: [PublicKeyID]
    /// The keys that the host had before, oldest first. They cannot renew, and the host's removal revokes them.
    var formerKeys: [PublicKeyID] = []
    /// Empty if it is not known. The name and the address serve only to show and to find the host.
    let name: String
    /// Nil for a host that has received its first certificate, but has not been seen as a member yet.
    let member: Member?
    package let isEphemeral: Bool
    /// Seconds since 1970.
    package var expires: Int
    /// Orders the entries of one host without relying on clocks.
    var revision: UInt32 = 0

    /// Returns nil without a key.
    init?(keys: [PublicKeyID], name: String, member: Member?, isEphemeral: Bool, expires: Int) {
        guard !keys.isEmpty else { return nil }
        (self.keys, self.name) = (Array(keys.prefix(HostRemoval.keyLimit)), name.utf8.count <= MemberAttributes.textLimit ? name : "")
        (self.member, self.isEphemeral, self.expires) = (member, isEphemeral, min(max(0, expires), Self.latestExpiry))
    }

    /// The key of its record. A host has one entry, so its new keys replace its old ones.
    var id: String { member.map { "host/\($0.actor.hexadecimal)" } ?? "key/\(keys[0])" }

    var label: String { name.isEmpty ? member.map { "\($0.address)" } ?? "\(keys[0])" : name }

    var record: ClusterRecord {
        var writer = ByteWriter()
        writer.write(Self.format)
        writer.write((isEphemeral ? Self.ephemeralFlag : 0) | (member == nil ? 0 : Self.memberFlag))
        writer.write(revision)
        writer.writeVarint(UInt64(expires))
        writer.writeBytes(keys.flatMap(\.bytes))
        writer.writeString(name)
        if let member {
            writer.write(member.actor)
            writer.write(member.address)
        }
        if !formerKeys.isEmpty { writer.writeBytes(formerKeys.flatMap(\.bytes)) }
        return ClusterRecord(kind: .admission, key: id, value: writer.bytes)
    }

    /// Returns nil if the record is malformed, or has a format that this release does not know.
    package init?(_ record: ClusterRecord) {
        guard let entry = try? Admission(bytes: record.value[...]), entry.id == record.key else { return nil }
        self = entry
    }

    /// Ignores the flags and the trailing fields that a newer release has added.
    init(bytes: ArraySlice<UInt8>) throws(MalformedInput) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == Self.format else { throw MalformedInput("an admission has an unknown format") }
        let (flags, revision, expires) = (try reader.readByte(), try reader.readUInt32(), Int(clamping: try reader.readVarint()))
        let (keys, name) = (PublicKeyID.list(try reader.readBytes()), try reader.readString())
        var member: Member?
        if flags & Self.memberFlag != 0 { member = Member(actor: try reader.readActor(), address: try reader.readAddress()) }
        guard let entry = Admission(keys: keys, name: name, member: member, isEphemeral: flags & Self.ephemeralFlag != 0, expires: expires)
        else { throw MalformedInput("an admission has no key") }
        self = entry
        self.revision = revision
        formerKeys = PublicKeyID.list((try? reader.readBytes()) ?? []).suffix(Self.formerKeyLimit)
    }
}
