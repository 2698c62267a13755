import PatinaProtocol
import PatinaTrust

/// A certificate chain as a simulated handshake sees it.
struct PresentedChain: Sendable {
    let key: PublicKeyID
    /// The intermediate CAs, and then the root.
    let issuers: [PublicKeyID]
    private let start: Int
    private let end: Int

    init(_ chain: [DERCertificate], in table: CertificateTable) {
        let entries = chain.compactMap { table.entries[$0.der] }
        (key, issuers) = (entries[0].key, entries.map(\.issuer))
        (start, end) = (entries.reduce(.min) { max($0, $1.start) }, entries.reduce(.max) { min($0, $1.end) })
    }

    func isValid(at now: Int) -> Bool { start <= now && now < end }

    /// - Parameter now: seconds since 1970, by the verifier's clock.
    func standing(roots: [DERCertificate], revocations: RevocationList = RevocationList(), now: Int) -> ClientStanding {
        if revocations.bars(key, issuers: issuers) { return .revoked }
        guard let root = roots.first(where: { $0.key == issuers.last }) else { return .rejected("its issuer is unknown") }
        return isValid(at: now) && root.isValid(at: now) ? .member : .expired
    }
}

extension ClientStanding {
    /// Why a handshake fails; nil if it succeeds.
    var refusal: String? {
        switch self {
        case .member: nil
        case .anonymous: "there is no certificate"
        case .expired: "it has expired or is not valid yet"
        case .revoked: "it is revoked"
        case .rejected(let reason): reason
        }
    }
}
