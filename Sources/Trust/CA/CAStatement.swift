import PatinaProtocol

extension ClusterRecord.Kind {
    /// A `CAStatement`.
    package static let ca = ClusterRecord.Kind("ca")
}

/// A fact about the cluster's CA, signed by a root or a signer. Any member can write records, so only the signature makes it count.
package struct CAStatement: Hashable, Sendable {
    enum Content: Hashable, Sendable {
        /// The signing root makes a host a signer.
        case signer(SignerGrant)
        /// A rotation begins: hosts are to trust this root too. `host` has its key.
        case newRoot(DERCertificate, host: String)
        /// The rotation to the signing root is complete: hosts are to stop trusting these roots.
        case completion(retiring: [PublicKeyID])
        /// Signers are to renew some certificates of the roots that the signing root retires. Older releases skip this statement.
        case exemption(RotationExemption)
    }

    static let byteLimit = 16 * 1_024
    private static let version: UInt8 = 1
    /// Keeps the signature from being valid for anything else.
    private static let context = Array("patina ca statement\0".utf8)

    let content: Content
    /// The certificate whose key signed it.
    let author: DERCertificate
    let bytes: [UInt8]
    private let signed: [UInt8]
    private let signature: [UInt8]

    init(_ content: Content, by author: CAKey) throws {
        var writer = ByteWriter()
        writer.write(Self.version)
        writer.writeBytes(author.certificate.der)
        switch content {
        case .signer(let grant):
            writer.write(UInt8(1))
            writer.writeBytes(grant.certificate.der)
            writer.writeString(grant.host)
            writer.write(grant.address)
            writer.write(contentsOf: grant.hostKey.bytes)
            writer.writeVarint(UInt64(grant.lifetime.seconds))
            writer.write(grant.sequence)
        case .newRoot(let root, let host):
            writer.write(UInt8(2))
            writer.writeBytes(root.der)
            writer.writeString(host)
        case .completion(let roots):
            writer.write(UInt8(3))
            writer.writeVarint(UInt64(roots.count))
            for root in roots { writer.write(contentsOf: root.bytes) }
        case .exemption(let exemption):
            writer.write(UInt8(4))
            writer.write(exemption.part)
            for keys in [exemption.roots, exemption.keys] { writer.writeBytes(keys.flatMap(\.bytes)) }
        }
        var whole = ByteWriter()
        whole.writeBytes(writer.bytes)
        whole.writeBytes(try author.crypto.signature(of: Self.context + writer.bytes, by: author.key))
        try self.init(bytes: whole.bytes, using: author.crypto)
    }

    /// Decodes a statement without checking its signature.
    init(bytes: [UInt8], using crypto: any Cryptography) throws(MalformedInput) {
        guard bytes.count <= Self.byteLimit else { throw MalformedInput("a statement exceeds \(Self.byteLimit) bytes") }
        var whole = ByteReader(bytes)
        self.bytes = bytes
        signed = Array(try whole.readBytes())
        signature = Array(try whole.readBytes())
        var reader = ByteReader(signed)
        guard whole.isAtEnd, try reader.readByte() == Self.version else { throw MalformedInput("a statement has an unknown version") }
        author = try reader.readCertificate(using: crypto)
        switch try reader.readByte() {
        case 1:
            let (certificate, host) = (try reader.readCertificate(using: crypto), try reader.readString())
            let (address, hostKey) = (try reader.readAddress(), try reader.readKeyID())
            guard let lifetime = CertificateLifetime(seconds: Int(clamping: try reader.readVarint())) else {
                throw MalformedInput("the lifetime is out of range")
            }
            content = .signer(
                SignerGrant(
                    certificate: certificate, host: host, address: address, hostKey: hostKey, lifetime: lifetime,
                    sequence: try reader.readUInt32()))
        case 2: content = .newRoot(try reader.readCertificate(using: crypto), host: try reader.readString())
        case 3:
            var roots: [PublicKeyID] = []
            for _ in 0..<(try reader.readCount(limit: 256, of: "roots")) { roots.append(try reader.readKeyID()) }
            content = .completion(retiring: roots)
        case 4:
            let (part, roots, keys) = (try reader.readUInt16(), try reader.readBytes(), try reader.readBytes())
            content = .exemption(RotationExemption(part: part, roots: PublicKeyID.list(roots), keys: PublicKeyID.list(keys)))
        default: throw MalformedInput("a statement has an unknown kind")
        }
    }

    /// Whether the key of `author` has signed it. That says nothing about who the author is.
    var isAuthentic: Bool { author.crypto.verifies(signature, of: Self.context + signed, publicKey: author.publicKey) }

    package var grant: SignerGrant? { if case .signer(let grant) = content { grant } else { nil } }
    var exemption: RotationExemption? { if case .exemption(let exemption) = content { exemption } else { nil } }

    /// The root that the statement is about.
    var root: PublicKeyID { if case .newRoot(let root, _) = content { root.key } else { author.key } }

    var record: ClusterRecord {
        let key =
            switch content {
            case .signer(let grant): "signer/\(grant.certificate.key)"
            case .newRoot: "root/\(root)"
            case .completion: "completion/\(root)"
            case .exemption(let exemption): "exemption/\(root)/\(exemption.part)"
            }
        return ClusterRecord(kind: .ca, key: key, value: bytes)
    }
}

/// What makes a host a signer.
package struct SignerGrant: Hashable, Sendable {
    /// The intermediate CA.
    package let certificate: DERCertificate
    /// The host as it was when it became a signer.
    package let host: String
    let address: Address
    package let hostKey: PublicKeyID
    /// The lifetime of the latest grant holds for all signers.
    let lifetime: CertificateLifetime
    /// Orders the grants without relying on clocks.
    let sequence: UInt32
}

extension ByteReader {
    mutating func readCertificate(using crypto: any Cryptography) throws(MalformedInput) -> DERCertificate {
        guard let certificate = crypto.certificate(der: Array(try readBytes())) else { throw MalformedInput("a certificate is invalid") }
        return certificate
    }

    mutating func readKeyID() throws(MalformedInput) -> PublicKeyID {
        guard let key = PublicKeyID(bytes: try read(count: PublicKeyID.size)) else { throw MalformedInput("a key ID is invalid") }
        return key
    }
}
