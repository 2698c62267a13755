/// A deliberate fault, with which the simulator proves that a check can fail. An agent never has one.
package enum TrustMutant: String, Hashable, Sendable {
    /// A signer admits hosts although it was removed, or has not caught up.
    case removedSignerAdmits = "removed-signer-admits"
    /// A host with a signer's name and address counts as that signer without proof.
    case signersByName = "signers-by-name"
    /// A signer renews only the keys of the members that it lists now.
    case membersRenewedOnly = "members-renewed-only"
}
