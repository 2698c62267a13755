import PatinaProtocol

/// The files in which a host keeps its certificates, the roots that it has learned, and its keys as a signer. They outlast its database.
///
/// Every write is atomic. All methods block.
package protocol CertificateStorage: Sendable {
    /// Paths, for messages.
    var folder: String { get }
    var caFile: String { get }
    var admissionsFile: String { get }

    /// The stored state, applied to the configured roots.
    func readCA() throws -> ClusterCA
    func save(_ ca: ClusterCA) throws
    /// Makes the host's connections use these roots and its latest certificates.
    func activate(_ ca: ClusterCA) throws -> ActiveCertificates
    func save(_ renewed: CertificatePath, replacing old: HostCertificate) throws

    /// This host's private key as a signer under a root. It has at most one for each.
    func signerKey(root: PublicKeyID) throws -> [UInt8]?
    func saveSignerKey(_ key: [UInt8], root: PublicKeyID) throws
    func removeSignerKey(root: PublicKeyID)

    /// A signer's copy of the admission register; nil if it has none.
    func readAdmissions() throws -> [UInt8]?
    func saveAdmissions(_ bytes: [UInt8]) throws
}

/// The certificates that a host's connections use.
package struct ActiveCertificates: Sendable {
    let certificates: [HostCertificate]
    /// A rotation affects the clients of a listener.
    let servesAPI: Bool
    /// The cluster's root that verifies an API certificate which signers do not renew.
    let apiRoot: PublicKeyID?

    package init(_ certificates: [HostCertificate], servesAPI: Bool = false, apiRoot: PublicKeyID? = nil) {
        (self.certificates, self.servesAPI, self.apiRoot) = (certificates, servesAPI, apiRoot)
    }
}

/// One of this host's gossip certificates.
package struct HostCertificate: Hashable, Sendable {
    package enum Role: String, CaseIterable, Sendable {
        case server
        case client

        var setting: String { self == .server ? "gossip.tls.cert_file" : "gossip.tls.client.cert_file" }
    }

    package let role: Role
    package let configuredFile: String
    package let configured: DERCertificate
    /// The file and the certificate in effect.
    package let file: String
    package let leaf: DERCertificate
    /// Nil if it does not lead to a trusted root.
    package let path: CertificatePath?

    package init(role: Role, configuredFile: String, configured: DERCertificate, file: String, leaf: DERCertificate, path: CertificatePath?)
    {
        (self.role, self.configuredFile, self.configured) = (role, configuredFile, configured)
        (self.file, self.leaf, self.path) = (file, leaf, path)
    }

    package var isRenewed: Bool { file != configuredFile }
}
