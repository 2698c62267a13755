import PatinaProtocol

extension ClusterRecord.Kind {
    /// A `RotationProof`. The keys sort by generation. Unlike the CA's own records, these outlast the roots that they are about.
    package static let rotationProof = ClusterRecord.Kind("rotation-proof")
}

/// Shows that one root CA has vouched for the next, so that a join token or a host with the old root still verifies the cluster.
package struct RotationProof: Hashable, Sendable {
    /// The most rotations that a token outlives.
    static let limit = 16
    private static let format: UInt8 = 1

    /// The root that signed the statement, directly or through a signer.
    package let sponsor: DERCertificate
    let root: DERCertificate
    let statement: CAStatement

    /// Returns nil unless the statement announces a root, and claims to be from another one among `roots` or from its signer.
    init?(_ statement: CAStatement, roots: [DERCertificate]) {
        let author = statement.author
        guard case .newRoot(let root, _) = statement.content,
            let sponsor = roots.first(where: { $0.publicKey == author.publicKey || author.isSigner && author.isSigned(by: $0) }),
            sponsor.key != root.key
        else { return nil }
        (self.sponsor, self.root, self.statement) = (sponsor, root, statement)
    }

    package init?(bytes: [UInt8], using crypto: any Cryptography) {
        var reader = ByteReader(bytes)
        guard (try? reader.readByte()) == Self.format, let sponsor = try? reader.readCertificate(using: crypto),
            let statement = try? CAStatement(bytes: Array(reader.readBytes()), using: crypto)
        else { return nil }
        self.init(statement, roots: [sponsor])
    }

    var record: ClusterRecord {
        var writer = ByteWriter()
        writer.write(Self.format)
        writer.writeBytes(sponsor.der)
        writer.writeBytes(statement.bytes)
        let generation = String(10_000_000_000 + root.generation).dropFirst()
        return ClusterRecord(kind: .rotationProof, key: "\(generation)/\(root.key)/\(sponsor.key)", value: writer.bytes)
    }

    /// Stores this proof, and deletes the oldest beyond the limit.
    func changes(besides stored: [ClusterRecord]) -> [ClusterRecordChange] {
        let new = record
        let others = stored.filter { $0.key != new.key }
        return [.put(new)] + others.dropLast(Self.limit - 1).map { ClusterRecordChange.delete(.rotationProof, key: $0.key) }
    }

    /// The proofs from which these roots derive, without those of abandoned rotations. The proofs are in the order of their records.
    static func leading(to roots: [PublicKeyID], among proofs: [RotationProof]) -> [RotationProof] {
        var needed = Set(roots)
        for proof in proofs.reversed() where needed.contains(proof.root.key) { needed.insert(proof.sponsor.key) }
        return proofs.filter { needed.contains($0.root.key) }
    }

    /// The pinned roots, and all that these proofs derive from them. The proofs are in the order of their records.
    package static func roots(following pins: [PublicKeyID], by proofs: [[UInt8]], using crypto: any Cryptography) -> Set<PublicKeyID> {
        var trusted = Set(pins)
        for proof in proofs.compactMap({ RotationProof(bytes: $0, using: crypto) }) where trusted.contains(proof.sponsor.key) {
            if proof.statement.isAuthentic { trusted.insert(proof.root.key) }
        }
        return trusted
    }
}
