import PatinaHost
import PatinaProtocol

/// What a joining host sends over the enrollment channel (`Sources/Trust/ca-protocol.md`).
struct JoinRequest: Hashable, Sendable {
    enum Step: Hashable, Sendable {
        /// Asks any member for the CAs and the signers. A host that has already joined names its key, to learn whether it was removed.
        case hello(member: PublicKeyID?)
        /// Asks a signer for a certificate. `key` is the host's SubjectPublicKeyInfo, as DER.
        case join(key: [UInt8], names: [String])
    }

    let tokenID: String
    /// Makes each response's MAC unique.
    let nonce: [UInt8]
    let step: Step
    /// Of `signedBytes`, by the token's key and by the host's. Both are empty for `hello`.
    var signature: [UInt8] = []
    var proof: [UInt8] = []

    static let nonceBytes = 16
    static let nameLimit = 16
    private static let format: UInt8 = 1

    var signedBytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.format)
        writer.writeString(tokenID)
        writer.write(contentsOf: nonce)
        switch step {
        case .hello(let member):
            writer.write(UInt8(0))
            writer.writeBytes(member?.bytes ?? [])
        case .join(let key, let names):
            writer.write(UInt8(1))
            writer.writeBytes(key)
            writer.writeVarint(UInt64(names.count))
            for name in names { writer.writeString(name) }
        }
        return writer.bytes
    }

    var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(contentsOf: signedBytes)
        writer.writeBytes(signature)
        writer.writeBytes(proof)
        return writer.bytes
    }
}

extension JoinRequest {
    init(bytes: [UInt8]) throws(MalformedInput) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == Self.format else { throw MalformedInput("it has a newer format: upgrade the cluster first") }
        tokenID = try reader.readString()
        guard JoinTokenRecord.isID(tokenID) else { throw MalformedInput("it has no token ID") }
        nonce = Array(try reader.read(count: Self.nonceBytes))
        switch try reader.readByte() {
        case 0: step = .hello(member: PublicKeyID(bytes: try reader.readBytes()))
        case 1:
            let key = Array(try reader.readBytes())
            var names: [String] = []
            for _ in 0..<(try reader.readCount(limit: Self.nameLimit, of: "names")) { names.append(try reader.readString()) }
            guard !names.isEmpty, names.allSatisfy(HostAndPort.isHost) else {
                throw MalformedInput("a name is neither an address nor a DNS name")
            }
            step = .join(key: key, names: names)
        default: throw MalformedInput("it has an unknown step")
        }
        signature = Array(try reader.readBytes())
        proof = Array(try reader.readBytes())
    }
}

/// What a signer gives to a joining host.
package struct JoinGrant: Hashable, Sendable {
    package struct File: Hashable, Sendable {
        package let name: String
        package let content: [UInt8]
    }

    /// A key of the configuration, with its value in TOML syntax.
    package struct Setting: Hashable, Sendable {
        package let key: String
        package let value: String

        package init(key: String, value: String) { (self.key, self.value) = (key, value) }
    }

    /// The host's certificate and the signer's, as PEM.
    package var chain: [UInt8]
    /// The trusted CAs, as PEM. A rotation may have begun since the welcome.
    package var roots: [UInt8]
    package var bootstrap: [HostAndPort]
    /// The joining host must validate them.
    package var offeredSettings: [Setting] = []
    /// Nil if the signer's files are unreadable or too large to send.
    package var schema: [File]?
    /// The records of the revoked keys. Empty if they are too large to send, or the signer runs an older release.
    package var revocations: [ClusterRecord] = []

    static let fileLimit = 1_000

    /// Whether a schema file from the network may be written under this name.
    static func isFileName(_ name: String) -> Bool {
        name.utf8.count <= 200 && name.hasSuffix(".sql") && !name.hasPrefix(".") && name.utf8.allSatisfy(isFileNameByte)
    }

    static func isFileNameByte(_ byte: UInt8) -> Bool {
        let character = Character(Unicode.Scalar(byte))
        return character.isASCII && (character.isLetter || character.isNumber || "._-".contains(character))
    }
}

/// A member's response to a `JoinRequest`.
package enum JoinResponse: Hashable, Sendable {
    /// The trusted CAs as PEM, the encoded `RotationProof`s, and where to send the request to join.
    case welcome(roots: [UInt8], rotations: [[UInt8]], signers: [HostAndPort])
    case granted(JoinGrant)
    /// The reason is as the member sent it, so it must be escaped before it is printed.
    case refused(ErrorCode, reason: String)
    /// The member has no record of the token, so it cannot authenticate this response.
    case unknownToken(roots: [PublicKeyID])

    /// What the enrollment channel carries.
    package static let byteLimit = 2 << 20
    static let hostLimit = 16
    private static let listLimit = 64
    private static let textLimit = 1_000

    /// The response and its MAC, which also covers the request.
    ///
    /// - Parameter key: the token's `responseKey`; nil if the token is unknown.
    func bytes(answering request: [UInt8], key: [UInt8]?, using crypto: any Cryptography) -> [UInt8] {
        var body = ByteWriter()
        func write(_ hosts: [HostAndPort]) {
            body.writeVarint(UInt64(min(hosts.count, Self.hostLimit)))
            for host in hosts.prefix(Self.hostLimit) { body.writeString(host.description) }
        }
        switch self {
        case .welcome(let roots, let rotations, let signers):
            body.write(UInt8(0))
            body.writeBytes(roots)
            body.writeVarint(UInt64(min(rotations.count, RotationProof.limit)))
            for proof in rotations.suffix(RotationProof.limit) { body.writeBytes(proof) }
            write(signers)
        case .granted(let grant):
            body.write(UInt8(1))
            body.writeBytes(grant.chain)
            body.writeBytes(grant.roots)
            write(grant.bootstrap)
            body.writeVarint(UInt64(grant.offeredSettings.count))
            for entry in grant.offeredSettings {
                body.writeString(entry.key)
                body.writeString(entry.value)
            }
            body.write(UInt8(grant.schema == nil ? 0 : 1))
            body.writeVarint(UInt64(grant.schema?.count ?? 0))
            for file in grant.schema ?? [] {
                body.writeString(file.name)
                body.writeBytes(file.content)
            }
            body.writeRecord { list in
                for record in grant.revocations {
                    list.writeString(record.key)
                    list.writeBytes(record.value)
                }
            }
        case .refused(let code, let reason):
            body.write(UInt8(2))
            body.writeString(code.rawValue)
            body.writeString(reason)
        case .unknownToken(let roots):
            body.write(UInt8(3))
            body.writeVarint(UInt64(min(roots.count, Self.listLimit)))
            for root in roots.prefix(Self.listLimit) { body.writeBytes(root.bytes) }
        }
        var writer = ByteWriter()
        writer.writeBytes(body.bytes)
        writer.writeBytes(key.map { Self.mac(body.bytes, request, key: $0, using: crypto) } ?? [])
        return writer.bytes
    }

    /// - Returns: also whether the response comes from a member that has the token's record.
    static func read(_ bytes: [UInt8], answering request: [UInt8], key: [UInt8], using crypto: any Cryptography) throws(MalformedInput) -> (
        Self, isAuthentic: Bool
    ) {
        var reader = ByteReader(bytes)
        let body = Array(try reader.readBytes())
        let isAuthentic = crypto.constantTimeEqual(Array(try reader.readBytes()), mac(body, request, key: key, using: crypto))
        return (try JoinResponse(body: body), isAuthentic)
    }

    /// Later releases may append fields.
    init(body: [UInt8]) throws(MalformedInput) {
        var reader = ByteReader(body)
        switch try reader.readByte() {
        case 0:
            let roots = Array(try reader.readBytes())
            var rotations: [[UInt8]] = []
            for _ in 0..<(try reader.readCount(limit: RotationProof.limit, of: "rotations")) {
                rotations.append(Array(try reader.readBytes()))
            }
            self = .welcome(roots: roots, rotations: rotations, signers: try reader.readHosts(limit: Self.hostLimit))
        case 1:
            var grant = JoinGrant(
                chain: Array(try reader.readBytes()), roots: Array(try reader.readBytes()),
                bootstrap: try reader.readHosts(limit: Self.hostLimit))
            for _ in 0..<(try reader.readCount(limit: Self.listLimit, of: "settings")) {
                let (key, value) = (try reader.readString(), try reader.readString())
                grant.offeredSettings.append(.init(key: key, value: value))
            }
            if try reader.readByte() != 0 { grant.schema = [] }
            for _ in 0..<(try reader.readCount(limit: JoinGrant.fileLimit, of: "schema files")) {
                let file = JoinGrant.File(name: try reader.readString(), content: Array(try reader.readBytes()))
                guard JoinGrant.isFileName(file.name) else { throw MalformedInput("a schema file has an invalid name") }
                grant.schema?.append(file)
            }
            if !reader.isAtEnd { grant.revocations = try Self.revocations(in: reader.readBytes()) }
            self = .granted(grant)
        case 2:
            let (code, reason) = (try reader.readString(), try reader.readString())
            guard code.utf8.count <= Self.listLimit, code.utf8.allSatisfy(JoinGrant.isFileNameByte) else {
                throw MalformedInput("no error code")
            }
            self = .refused(ErrorCode(rawValue: code), reason: String(reason.prefix(Self.textLimit)))
        case 3:
            var roots: [PublicKeyID] = []
            for _ in 0..<(try reader.readCount(limit: Self.listLimit, of: "CAs")) {
                if let root = PublicKeyID(bytes: try reader.readBytes()) { roots.append(root) }
            }
            self = .unknownToken(roots: roots)
        default: throw MalformedInput("it is of an unknown kind")
        }
    }

    private static func revocations(in bytes: ArraySlice<UInt8>) throws(MalformedInput) -> [ClusterRecord] {
        var (reader, records) = (ByteReader(bytes), [ClusterRecord]())
        while !reader.isAtEnd {
            let (key, value) = (try reader.readString(), try reader.readBytes())
            guard (1...ClusterRecord.keyByteLimit).contains(key.utf8.count), value.count <= ClusterRecord.valueByteLimit else {
                throw MalformedInput("a revocation has an invalid size")
            }
            records.append(ClusterRecord(kind: .revocation, key: key, value: Array(value)))
        }
        return records
    }

    private static func mac(_ body: [UInt8], _ request: [UInt8], key: [UInt8], using crypto: any Cryptography) -> [UInt8] {
        crypto.hmac(crypto.sha256(request) + body, key: key)
    }
}
