import Glibc
import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust
import PatinaWeb

/// The directory next to the database in which the agent keeps renewed certificates, learned roots and a signer's keys.
///
/// Each file is replaced atomically and is valid by itself, so a crash at any point leaves a working state. All methods block.
struct CertificateStore: Sendable {
    typealias Role = HostCertificate.Role

    let folder: String
    let caFile: String
    let pairs: [(role: Role, files: AgentConfiguration.KeyPair)]
    let listeners: [(section: TLSSection, tls: AgentConfiguration.TLS)]
    let isMutual: Bool

    /// Returns nil if gossip has no CA.
    init?(_ configuration: AgentConfiguration) {
        switch configuration.gossip.security {
        case .plaintext, .server(_, nil): return nil
        case .server(let server, let ca?): (caFile, pairs, isMutual) = (ca, [(.server, server)], false)
        case .mutual(let server, let ca, let client):
            (caFile, pairs) = (ca, [(.server, server)] + (client.certificate == server.certificate ? [] : [(.client, client)]))
            isMutual = true
        }
        (folder, listeners) = (Self.folder(database: configuration.database.path), configuration.tlsSections)
    }

    /// The name does not begin with the database's, so that removing `state.db*` keeps the host's certificates.
    static func folder(database: String) -> String { "\(Files.parent(of: database) ?? "")/tls-\(Files.name(of: database))" }

    private static func stateFile(in folder: String) -> String { "\(folder)/ca_state" }
    private static func keyFile(root: PublicKeyID, in folder: String) -> String { "\(folder)/signer-\(root).key" }
    var admissionsFile: String { "\(folder)/admissions" }
    private var rootsFile: String { "\(folder)/\(Certificates.caCertificateFile)" }
    private func rootsFile(of section: TLSSection) -> String { "\(folder)/\(section.name)_\(Certificates.caCertificateFile)" }
    private func renewedFile(_ role: Role) -> String { "\(folder)/\(role)_cert.pem" }

    private func write(_ bytes: [UInt8], to path: String, mode: mode_t = 0o644) throws(CertificateError) {
        guard (try? CertificateFiles.read(path)) != bytes else { return }
        do throws(SystemError) {
            try Files.makeDirectory(folder, mode: 0o750)
            try Files.renewSecret(path, with: bytes, newMode: mode)
        } catch {
            throw .unwritable(path: path, reason: error.reason)
        }
    }

    // MARK: Roots

    /// The stored state, applied to the certificates of a CA file.
    func readCA(for file: String) throws -> ClusterCA {
        let (configured, path) = (try DERCertificate.list(in: file), Self.stateFile(in: folder))
        guard Files.exists(path) else { return ClusterCA(configured: configured) }
        let bytes = try CertificateFiles.read(path)
        do throws(MalformedInput) { return try ClusterCA(bytes: bytes, configured: configured, using: .gnuTLS) } catch {
            throw CAError("\(path) is damaged (\(error)): copy it from another host, or delete it and put the current root into \(file)")
        }
    }

    /// Whether a state is stored that has to do with none of these roots.
    func hasState(unrelatedTo roots: [DERCertificate]) -> Bool {
        guard let bytes = try? CertificateFiles.read(Self.stateFile(in: folder)),
            let ca = try? ClusterCA(bytes: bytes, configured: roots, using: .gnuTLS)
        else { return false }
        return ca.grants.isEmpty && ca.learned.isEmpty
    }

    func save(_ ca: ClusterCA) throws(CertificateError) { try write(ca.bytes, to: Self.stateFile(in: folder)) }

    /// Writes the roots in effect as PEM files, for the listeners and their clients.
    func writeRoots(of ca: ClusterCA) throws {
        var bundles = [(ca, rootsFile)]
        for (section, tls) in listeners {
            if let file = tls.ca, let other = try? readCA(for: file) { bundles.append((other, rootsFile(of: section))) }
        }
        for (ca, file) in bundles where ca.roots != ca.configured || Files.exists(file) { try write(ca.roots.flatMap(\.pem), to: file) }
    }

    // MARK: Certificates

    func certificates(roots: [DERCertificate]) throws(CertificateError) -> [HostCertificate] {
        var all: [HostCertificate] = []
        for (role, files) in pairs {
            let chain = try DERCertificate.list(in: files.certificate)
            guard let configured = chain.first else { throw .malformed(path: files.certificate, reason: "it has no certificate") }
            var (file, leaf, path) = (files.certificate, configured, CertificatePath(chain, roots: roots))
            let content = (try? CertificateFiles.read(renewedFile(role))) ?? []
            // The dates alone cannot tell which is newer, because certificates are backdated by different amounts.
            if let renewed = CertificatePath(DERCertificate.list(pem: content), roots: roots), renewed.leaf.key == configured.key,
                content.starts(with: Self.header(replacing: configured)) || configured.start < renewed.leaf.start || path == nil
            {
                (file, leaf, path) = (renewedFile(role), renewed.leaf, renewed)
            }
            all.append(
                HostCertificate(role: role, configuredFile: files.certificate, configured: configured, file: file, leaf: leaf, path: path))
        }
        return all
    }

    func save(_ renewed: CertificatePath, replacing old: HostCertificate) throws(CertificateError) {
        try write(Self.header(replacing: old.configured) + renewed.pem, to: renewedFile(old.role))
    }

    /// Makes the configured certificates take effect, whatever their dates.
    func removeRenewedCertificates() {
        // The agent's user owns the state directory, and must not be able to choose what root deletes.
        let directory = open(folder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard directory >= 0 else { return }
        for (role, _) in pairs { unlinkat(directory, Files.name(of: renewedFile(role)), 0) }
        close(directory)
    }

    private static func header(replacing configured: DERCertificate) -> [UInt8] {
        Array("# Renews the certificate \(PublicKeyID(bytes: Crypto.sha256(configured.der).prefix(16))?.description ?? "")\n".utf8)
    }

    /// The gossip certificate that a listener uses too.
    func shared(with tls: AgentConfiguration.TLS, _ certificates: [HostCertificate]) -> HostCertificate? {
        guard let leaf = (try? DERCertificate.list(in: tls.server.certificate))?.first else { return nil }
        return certificates.first { $0.leaf.key == leaf.key && $0.leaf.names == leaf.names }
    }

    /// Whether a rotation affects the clients of a listener.
    func servesClients(_ ca: ClusterCA, _ certificates: [HostCertificate]) -> Bool {
        listeners.contains { _, tls in
            shared(with: tls, certificates) != nil
                || tls.ca.flatMap { try? DERCertificate.list(in: $0) }?.contains(where: ca.manages) == true
        }
    }

    /// The cluster's root through which `api.tls.ca_file` verifies an API certificate that signers do not renew. Once that root is
    /// retired, commands can no longer reach the API.
    func rootOfSeparateAPICertificate(_ ca: ClusterCA, _ certificates: [HostCertificate]) -> PublicKeyID? {
        guard let api = listeners.first(where: { $0.section == .api })?.tls, let file = api.ca, shared(with: api, certificates) == nil,
            let roots = try? readCA(for: file).roots,
            let chain = try? DERCertificate.list(in: api.server.certificate), let root = CertificatePath(chain, roots: roots)?.root
        else { return nil }
        return ca.manages(root) ? root.key : nil
    }

    // MARK: What is in effect

    static func credentials(_ ca: ClusterCA, _ certificates: [HostCertificate]) -> ManagedCredentials {
        func chain(_ role: Role) -> [UInt8]? { certificates.first { $0.role == role && $0.isRenewed }?.path?.pem }
        return ManagedCredentials(
            chain: chain(.server), clientChain: chain(.client), roots: ca.roots.filter { !ca.configured.contains($0) }.flatMap(\.pem),
            retiredRoots: Set(ca.retired))
    }

    /// What gossip starts with. The endpoint reports errors in the configured files itself.
    func credentialsAtStart() throws -> ManagedCredentials? {
        guard Files.exists(folder), (try? DERCertificate.list(in: caFile)) != nil else { return nil }
        let ca = try readCA(for: caFile)
        try? writeRoots(of: ca)
        return Self.credentials(ca, (try? certificates(roots: ca.roots)) ?? [])
    }

    /// Replaces the configured paths by those of the files in effect.
    fileprivate func resolve(_ configured: AgentConfiguration) -> AgentConfiguration {
        guard Files.exists(folder), let ca = try? readCA(for: caFile) else { return configured }
        let certificates = (try? certificates(roots: ca.roots)) ?? []
        func pair(_ pair: AgentConfiguration.KeyPair) -> AgentConfiguration.KeyPair {
            .init(certificate: certificates.first { $0.configuredFile == pair.certificate }?.file ?? pair.certificate, key: pair.key)
        }
        let roots = ca.roots != ca.configured && Files.exists(rootsFile) ? rootsFile : caFile
        var result = configured
        for (section, tls) in listeners {
            if let own = shared(with: tls, certificates), own.isRenewed { result[section]?.server.certificate = own.file }
            if let file = tls.ca, let other = try? readCA(for: file), other.roots != other.configured, Files.exists(rootsFile(of: section))
            {
                result[section]?.ca = rootsFile(of: section)
            }
        }
        switch configured.gossip.security {
        case .plaintext: break
        case .server(let server, _): result.gossip.security = .server(pair(server), ca: roots)
        case .mutual(let server, _, let client): result.gossip.security = .mutual(server: pair(server), ca: roots, client: pair(client))
        }
        return result
    }

    // MARK: The cluster

    func readAdmissions() throws -> [UInt8]? {
        Files.exists(admissionsFile) ? try Files.read(admissionsFile, limit: ClusterRecord.kindByteLimit) : nil
    }

    /// Tells a starting node what these files show about its cluster. Those that cannot be read are reported later.
    func describeCluster(in runtime: inout RuntimeConfiguration) {
        guard let ca = try? readCA(for: caFile), let certificates = try? certificates(roots: ca.roots) else { return }
        runtime.hasJoined = certificates.contains { $0.path?.intermediates.first?.isSigner == true }
        guard let register = try? readAdmissions() else { return }
        let keys = certificates.map(\.leaf.key)
        runtime.lostPeers = { Admission.lostPeers(in: register, of: $0, keys: keys, at: time(nil)) }
    }

    // MARK: A signer's keys

    /// This host's signer key under a root, as PEM. A host has at most one for each.
    func signerKey(root: PublicKeyID) throws(CertificateError) -> [UInt8]? {
        let path = Self.keyFile(root: root, in: folder)
        return Files.exists(path) ? try CertificateFiles.read(path) : nil
    }

    func saveSignerKey(_ key: [UInt8], root: PublicKeyID) throws(CertificateError) {
        try write(key, to: Self.keyFile(root: root, in: folder), mode: 0o600)
    }

    func removeSignerKey(root: PublicKeyID) { unlink(Self.keyFile(root: root, in: folder)) }

    /// The files that make the first host of a new cluster a signer. Its agent tells the other members.
    static func firstSigner(
        root: Certificates.Signer, member: [UInt8], host: String, address: Address, lifetime: CertificateLifetime, database: String
    ) throws -> (folder: String, files: [(path: String, bytes: [UInt8], mode: mode_t)]) {
        guard let certificate = DERCertificate(pem: try root.certificate.pem()), let member = DERCertificate(pem: member) else {
            throw CAError("the new certificates cannot be read")
        }
        let root = CAKey(certificate: certificate, key: try pemText("PRIVATE KEY", root.key.numbers().pkcs8))
        let folder = folder(database: database)
        guard !Files.exists(stateFile(in: folder)) else { throw CAError("\(folder) has the state of another cluster's CA: move it away") }
        let (ca, key) = try ClusterCA.founding(
            root: root, hostKey: member.key, host: host, address: address, lifetime: lifetime, now: time(nil))
        return (folder, [(keyFile(root: certificate.key, in: folder), key, 0o600), (stateFile(in: folder), ca.bytes, 0o644)])
    }
}

extension AgentConfiguration {
    /// This configuration with the paths of the certificates and roots in effect, which renewals and rotations change. Blocks.
    package var withEffectiveCertificates: AgentConfiguration { CertificateStore(self)?.resolve(self) ?? self }

    /// `api` for clients of this agent. They find the certificates in effect for as long as they run. Blocks.
    package var apiForClients: API {
        guard api.tls != nil, let store = CertificateStore(self) else { return api }
        var result = api
        result.tls = store.resolve(self).api.tls
        result.tls?.renewed = RenewedTLSFiles { [self] in
            let tls = store.resolve(self).api.tls
            let client = tls.flatMap { $0.verifiesClients ? TLSKeyFiles(certificate: $0.server.certificate, key: $0.server.key) : nil }
            return (tls?.ca, client)
        }
        return result
    }
}
