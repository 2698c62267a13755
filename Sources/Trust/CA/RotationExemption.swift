import PatinaProtocol

/// Lets the hosts that were admitted at the end of a rotation exchange a certificate from a retired root for a current one.
///
/// The new root signs it. The register alone would not do, because any member can add a key to that, and the holder of a retired root's
/// key can make a certificate for it.
struct RotationExemption: Hashable, Sendable {
    /// The keys that fit into one `CAStatement`.
    static let keyLimit = 800
    /// A host that follows rotations trusts all of their roots for a moment, in addition to its own.
    static let rootLimit = ClusterCA.Limits.roots - 1

    /// Tells the statements of one rotation apart.
    let part: UInt16
    let roots: [PublicKeyID]
    let keys: [PublicKeyID]

    /// - Parameter roots: oldest first.
    static func parts(roots: [PublicKeyID], keys: [PublicKeyID]) -> [RotationExemption] {
        stride(from: 0, to: keys.count, by: keyLimit).map { first in
            RotationExemption(
                part: UInt16(clamping: first / keyLimit), roots: roots.suffix(rootLimit), keys: Array(keys[first...].prefix(keyLimit)))
        }
    }
}

extension ClusterCA {
    /// The retired roots whose certificates signers still renew, oldest first. Only the latest complete rotation decides that.
    ///
    /// - Parameter key: the certificate's key; nil for any.
    func exemptRoots(for key: PublicKeyID?, by statements: [CAStatement]) -> [PublicKeyID] {
        guard let current = completed.flatMap(root) else { return [] }
        let statement = statements.first { statement in
            guard let exemption = statement.exemption, statement.author.publicKey == current.publicKey else { return false }
            return key.map(exemption.keys.contains) != false && statement.isAuthentic
        }
        return statement?.exemption?.roots ?? []
    }
}
