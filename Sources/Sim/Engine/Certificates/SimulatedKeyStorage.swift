import PatinaProtocol
import PatinaTrust

/// One process's access to the files of its machine.
final class SimulatedKeyStorage: CertificateStorage, RootKeyStorage, @unchecked Sendable {
    let (folder, caFile, admissionsFile) = ("tls", "ca.pem", "tls/admissions")
    let (keyFile, pendingFile) = ("ca.key", "ca.key.new")

    private var credentials: MachineCredentials?
    private var isLocked = false

    init(_ credentials: MachineCredentials) { self.credentials = credentials }

    /// The tasks of a process that has ended still unwind, and must change nothing.
    func close() { credentials = nil }

    private func machine() throws -> MachineCredentials {
        guard let credentials else { throw CAError("the process has ended") }
        return credentials
    }

    // MARK: Certificates

    func readCA() throws -> ClusterCA {
        let machine = try machine()
        guard let bytes = machine.files.ca else { return ClusterCA(configured: machine.files.roots) }
        return try ClusterCA(bytes: bytes, configured: machine.files.roots, using: machine.crypto)
    }

    func save(_ ca: ClusterCA) throws { try machine().files.ca = ca.bytes }
    func activate(_ ca: ClusterCA) throws -> ActiveCertificates { ActiveCertificates([try machine().activate(roots: ca.roots)]) }

    func save(_ renewed: CertificatePath, replacing old: HostCertificate) throws {
        try machine().files.renewed = [renewed.leaf] + renewed.intermediates
    }

    func signerKey(root: PublicKeyID) throws -> [UInt8]? { try machine().files.signerKeys[root] }
    func saveSignerKey(_ key: [UInt8], root: PublicKeyID) throws { try machine().files.signerKeys[root] = key }
    func removeSignerKey(root: PublicKeyID) { credentials?.files.signerKeys[root] = nil }
    func readAdmissions() throws -> [UInt8]? { try machine().files.admissions }
    func saveAdmissions(_ bytes: [UInt8]) throws { try machine().files.admissions = bytes }

    // MARK: Root keys

    func lock() throws -> () -> Void {
        guard !isLocked else { throw CAError("another rotation is running on this host") }
        isLocked = true
        return { self.isLocked = false }
    }

    func readKey(for roots: [DERCertificate]) throws -> CAKey? {
        try machine().files.rootKey.flatMap { roots.contains($0.certificate) ? $0 : nil }
    }

    func readPending() throws -> CAKey? { try machine().files.pendingRoot }
    func savePending(_ root: CAKey) throws { try machine().files.pendingRoot = root }
    func removePending() throws { try machine().files.pendingRoot = nil }

    func install(_ root: CAKey, warn: (String) -> Void) throws -> [String] {
        try machine().files.rootKey = root
        return [keyFile]
    }
}
