import PatinaHost
import PatinaProtocol
import PatinaStore

/// What the cluster knows about a join token. None of it allows joining.
package struct JoinTokenRecord: Hashable, Sendable {
    package let id: String
    package let options: JoinToken.Options
    /// Seconds since 1970.
    package let created: Int
    package let expires: Int
    /// The node that created the token. Only this node accepts a single-use token, because no other could know that it is unused.
    let issuer: ActorID
    package let issuerName: String
    let publicKey: [UInt8]
    let responseKey: [UInt8]
    /// These two come from records of their own.
    var isRevoked = false
    var usedBy: [UInt8]?

    private static let format: UInt8 = 1
    /// The last second of the year 9999.
    private static let timeLimit: UInt64 = 253_402_300_799

    static func isID(_ text: String) -> Bool { text.utf8.count == 16 && text.utf8.allSatisfy { hexadecimalValue($0) != nil } }

    var record: ClusterRecord {
        var writer = ByteWriter()
        writer.write(Self.format)
        writer.write(options.rawValue)
        writer.writeVarint(UInt64(clamping: created))
        writer.writeVarint(UInt64(clamping: expires))
        writer.write(issuer)
        writer.writeString(issuerName)
        writer.writeBytes(publicKey)
        writer.writeBytes(responseKey)
        return ClusterRecord(kind: .joinToken, key: id, value: writer.bytes)
    }

    /// `valid`, `revoked`, `used` or `expired`.
    package func state(at now: Int) -> String { isRevoked ? "revoked" : usedBy != nil ? "used" : expires <= now ? "expired" : "valid" }

    /// Every token that this release can read, oldest first.
    static func all(at node: any TrustHost) async throws(StoreError) -> [JoinTokenRecord] {
        let tokens = try await node.clusterRecords(of: .joinToken).compactMap { try? JoinTokenRecord($0, using: node.crypto) }
        let revoked = Set(try await node.clusterRecords(of: .joinTokenRevocation).map(\.key))
        let uses = Dictionary(try await node.clusterRecords(of: .joinTokenUse).map { ($0.key, $0.value) }) { first, _ in first }
        let complete = tokens.map { token in
            var token = token
            let id = token.id
            (token.isRevoked, token.usedBy) = (revoked.contains(id), uses[id])
            return token
        }
        return complete.sorted { $0.created != $1.created ? $0.created < $1.created : $0.publicKey.lexicographicallyPrecedes($1.publicKey) }
    }
}

extension JoinTokenRecord {
    init(_ record: ClusterRecord, using crypto: any Cryptography) throws(MalformedInput) {
        var reader = ByteReader(record.value)
        guard try reader.readByte() == Self.format else { throw MalformedInput("unknown format") }
        options = JoinToken.Options(rawValue: try reader.readByte())
        created = Int(min(try reader.readVarint(), Self.timeLimit))
        expires = Int(min(try reader.readVarint(), Self.timeLimit))
        issuer = try reader.readActor()
        issuerName = try reader.readString()
        publicKey = Array(try reader.readBytes())
        responseKey = Array(try reader.readBytes())
        id = JoinToken.id(ofPublicKey: publicKey, using: crypto)
        guard id == record.key, responseKey.count == JoinToken.secretBytes else { throw MalformedInput("invalid keys") }
    }
}
