import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust
import Synchronization

/// The `CertificateStore` of a running node, which gets the certificates and roots that come into effect.
final class NodeCertificateStorage: CertificateStorage {
    private let store: CertificateStore
    private let node: any EnrollmentNode
    /// What the node was given last.
    private let applied = Mutex(ManagedCredentials())

    init(_ store: CertificateStore, node: any EnrollmentNode) { (self.store, self.node) = (store, node) }

    var folder: String { store.folder }
    var caFile: String { store.caFile }
    var admissionsFile: String { store.admissionsFile }

    func readCA() throws -> ClusterCA { try store.readCA(for: caFile) }
    func save(_ ca: ClusterCA) throws { try store.save(ca) }
    func save(_ renewed: CertificatePath, replacing old: HostCertificate) throws { try store.save(renewed, replacing: old) }

    func activate(_ ca: ClusterCA) throws -> ActiveCertificates {
        try store.writeRoots(of: ca)
        let certificates = try store.certificates(roots: ca.roots)
        let credentials = CertificateStore.credentials(ca, certificates)
        try applied.withLock { applied in
            if credentials != applied { try node.apply(credentials) }
            applied = credentials
        }
        return ActiveCertificates(
            certificates, servesAPI: store.servesClients(ca, certificates), apiRoot: store.rootOfSeparateAPICertificate(ca, certificates))
    }

    func signerKey(root: PublicKeyID) throws -> [UInt8]? { try store.signerKey(root: root) }
    func saveSignerKey(_ key: [UInt8], root: PublicKeyID) throws { try store.saveSignerKey(key, root: root) }
    func removeSignerKey(root: PublicKeyID) { store.removeSignerKey(root: root) }

    func readAdmissions() throws -> [UInt8]? { try store.readAdmissions() }

    func saveAdmissions(_ bytes: [UInt8]) throws { try Files.renewSecret(admissionsFile, with: bytes, newMode: 0o644) }
}
