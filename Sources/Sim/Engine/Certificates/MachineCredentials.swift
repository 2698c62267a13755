import PatinaProtocol
import PatinaTrust

/// A machine's key, certificate and denial files, and what its transport has loaded from them.
final class MachineCredentials: @unchecked Sendable {
    /// An agent replaces them atomically and durably, so of all disk faults only a rollback applies.
    struct Files {
        var roots: [DERCertificate]
        var chain: [DERCertificate]
        var renewed: [DERCertificate] = []
        var ca: [UInt8]?
        /// By root. Never iterated.
        var signerKeys: [PublicKeyID: [UInt8]] = [:]
        var admissions: [UInt8]?
        var rootKey: CAKey?
        var pendingRoot: CAKey?
        var denials: [UInt8]?
    }

    let crypto: SimulatedCryptography
    var files: Files
    private(set) var roots: [DERCertificate]
    private(set) var presented: PresentedChain
    var revocations = RevocationList()
    private let wall: WallClock

    /// The roots and the chain are PEM.
    init(_ crypto: SimulatedCryptography, roots: [UInt8], chain: [UInt8], wall: WallClock) {
        files = Files(roots: crypto.certificates(pem: roots), chain: crypto.certificates(pem: chain))
        (self.crypto, self.wall, self.roots) = (crypto, wall, files.roots)
        presented = PresentedChain(files.chain, in: crypto.table)
    }

    var key: PublicKeyID { crypto.machine }

    func standing(of peer: PresentedChain) -> ClientStanding { peer.standing(roots: roots, revocations: revocations, now: wall.seconds) }

    func accepts(_ peer: MachineCredentials) -> Bool { standing(of: peer.presented).refusal == nil }

    /// Trusts these roots, and presents the renewed certificate if it leads to one of them.
    func activate(roots: [DERCertificate]) -> HostCertificate {
        let renewed = CertificatePath(files.renewed, roots: roots)
        let chain = renewed == nil ? files.chain : files.renewed
        (self.roots, presented) = (roots, PresentedChain(chain, in: crypto.table))
        return HostCertificate(
            role: .server, configuredFile: "cert.pem", configured: files.chain[0], file: renewed == nil ? "cert.pem" : "renewed.pem",
            leaf: chain[0], path: renewed ?? CertificatePath(chain, roots: roots))
    }
}
