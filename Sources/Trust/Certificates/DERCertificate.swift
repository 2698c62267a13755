import PatinaProtocol

/// A parsed certificate as a value.
package struct DERCertificate: Hashable, Sendable {
    package let der: [UInt8]
    package let pem: [UInt8]
    /// The SubjectPublicKeyInfo, as DER.
    package let publicKey: [UInt8]
    package let key: PublicKeyID
    /// Seconds since 1970.
    package let start: Int
    package let end: Int
    package let isCA: Bool
    /// Whether this is a signer's intermediate CA.
    package let isSigner: Bool
    /// For a root, the number of rotations that led to it.
    package let generation: Int
    /// The encoded subject alternative names.
    package let names: [UInt8]
    /// What has parsed it, and can therefore verify it.
    let crypto: any Cryptography

    package init(
        der: [UInt8], pem: [UInt8], publicKey: [UInt8], key: PublicKeyID, start: Int, end: Int, isCA: Bool, isSigner: Bool, generation: Int,
        names: [UInt8], crypto: any Cryptography
    ) {
        (self.der, self.pem, self.publicKey, self.key, self.start, self.end) = (der, pem, publicKey, key, start, end)
        (self.isCA, self.isSigner, self.generation, self.names, self.crypto) = (isCA, isSigner, generation, names, crypto)
    }

    package static func == (left: Self, right: Self) -> Bool { left.der == right.der }
    package func hash(into hasher: inout Hasher) { hasher.combine(key) }

    package var text: String { String(decoding: pem, as: UTF8.self) }

    /// The seconds for which it was issued, without the backdated part.
    package var lifetime: Int { max(0, end - start - crypto.clockTolerance) }

    /// Whether peers accept it as a member's, if they trust its issuer.
    package var isMember: Bool { !isCA && crypto.isMember(self) }

    /// Orders roots. Two rotations at once make roots of one generation, and the key decides between them.
    var rank: RootRank { RootRank(generation: generation, key: generation == 0 ? [] : key.bytes) }

    package func isValid(at now: Int) -> Bool { start <= now && now < end }

    /// Ignores the dates.
    package func isSigned(by issuer: DERCertificate) -> Bool { issuer.isCA && crypto.isSigned(self, by: issuer) }
}

/// The position of a root in the order of rotations. All roots that no rotation made are equal, and come first.
struct RootRank: Hashable, Sendable, Comparable {
    let generation: Int
    let key: [UInt8]

    static func < (left: Self, right: Self) -> Bool {
        left.generation == right.generation ? left.key.lexicographicallyPrecedes(right.key) : left.generation < right.generation
    }
}

/// A certificate with the CAs that have signed it, whatever their dates. `ChainRejection` says whether peers accept the whole chain.
package struct CertificatePath: Hashable, Sendable {
    /// The most certificates of a chain that are examined.
    static let lengthLimit = 8

    package let leaf: DERCertificate
    package let intermediates: [DERCertificate]
    package let root: DERCertificate

    /// Returns nil unless the chain, which starts with its leaf, leads to one of the roots.
    package init?(_ chain: [DERCertificate], roots: [DERCertificate]) {
        guard let leaf = chain.first else { return nil }
        var (last, unused, intermediates) = (leaf, Array(chain.prefix(Self.lengthLimit).dropFirst()), [DERCertificate]())
        while true {
            if let root = roots.filter(last.isSigned(by:)).max(by: { $0.end < $1.end }) {
                (self.leaf, self.intermediates, self.root) = (leaf, intermediates, root)
                return
            }
            guard let place = unused.firstIndex(where: last.isSigned(by:)) else { return nil }
            last = unused.remove(at: place)
            intermediates.append(last)
        }
    }

    /// What a host presents.
    package var pem: [UInt8] { leaf.pem + intermediates.flatMap(\.pem) }
    package var issuers: [PublicKeyID] { intermediates.map(\.key) + [root.key] }
}

extension PublicKeyID {
    /// The first digits, for messages.
    package var short: String { String(description.prefix(8)) }
}
