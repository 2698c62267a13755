import Glibc
import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust

/// The gossip credentials of a host that is already set up, which may be outdated or damaged. All methods block.
struct HostCredentials {
    let configuration: AgentConfiguration
    /// The server's pair, as it is configured.
    let pair: AgentConfiguration.KeyPair
    /// The server's certificate in effect; nil if it is missing or damaged.
    let leaf: DERCertificate?
    let ca: ClusterCA
    private let path: CertificatePath?
    private let store: CertificateStore

    /// Returns nil unless gossip uses mutual TLS.
    init?(_ configuration: AgentConfiguration) throws {
        guard case .mutual(let pair, let file, _) = configuration.gossip.security, let store = CertificateStore(configuration) else {
            return nil
        }
        for path in [pair.key, file, store.folder] where access(path, R_OK) != 0 && errno != ENOENT {
            throw HostSetup.failure(SystemError("cannot read \(path)"))
        }
        guard (try? DERCertificate.list(in: file))?.isEmpty == false else {
            throw SetupError(
                "\(file) is missing or damaged, so this host's cluster is unknown: copy that file from a member, and try again")
        }
        (self.configuration, self.pair, self.store) = (configuration, pair, store)
        ca = try store.readCA(for: file)
        let own = (try? store.certificates(roots: ca.roots))?.first
        (leaf, path) = (own?.leaf, own?.path)
    }

    /// The advertised address, which may be a wildcard.
    var address: Address { configuration.gossip.external ?? configuration.gossip.bind }

    func isOwn(_ other: Address) -> Bool {
        let bind = configuration.gossip.bind
        return other == address || other == bind || bind.isUnspecified && other.port == bind.port && other.isOfThisMachine
    }

    /// The private key as PEM; nil if it is missing or damaged.
    var key: [UInt8]? {
        let isDER = KeyFile.isDER(pair.key)
        let keys = KeyFile.keys(in: (try? CertificateFiles.read(pair.key)) ?? [], isDER: isDER)
            .compactMap { isDER ? try? pemText("PRIVATE KEY", $0) : $0 }
        // The file may also hold a CA's key.
        let usable = keys.filter { key in Certificates.publicKey(of: key).map { !ca.configured.map(\.publicKey).contains($0) } == true }
        return usable.first { Certificates.publicKey(of: $0) == leaf?.publicKey } ?? usable.first
    }

    /// The past and present roots of this host's cluster, and their proven successors. Another CA in the CA file is not among them.
    func lineage(_ rotations: [[UInt8]]) -> Set<PublicKeyID> {
        let own = ca.roots.filter { root in
            ca.manages(root) || RotationProof.roots(following: [root.key], by: rotations, using: .gnuTLS).contains { $0 == path?.root.key }
        }
        return RotationProof.roots(following: (own.isEmpty ? ca.roots : own).map(\.key) + ca.retired, by: rotations, using: .gnuTLS)
    }

    // MARK: Checking

    private var security: QUICSecurity { QUICSecurity(configuration.withEffectiveCertificates.gossip.security) }

    func probe(timeout: Duration) -> MembershipProbe { MembershipProbe(security, roots: ca.roots.flatMap(\.pem), timeout: timeout) }

    /// Why the credentials cannot work, even if some member accepts them.
    func defect(_ welcome: JoinClient.Welcome?) -> String? {
        do { try security.check(replacing: [:]) } catch { return "\(error)" }
        if let leaf, !address.isUnspecified, (try? X509Certificate(pem: leaf.pem))?.names(address.host) == false {
            return "the certificate is not for \(address.host)"
        }
        // Hosts that have missed the same rotation still accept each other.
        guard let root = path?.root, let welcome else { return nil }
        let (current, successors) = (
            JoinToken.rootIDs(welcome.roots), RotationProof.roots(following: [root.key], by: welcome.rotations, using: .gnuTLS)
        )
        return !current.contains(root.key) && current.contains(where: successors.contains) ? "the cluster has rotated its CA" : nil
    }

    // MARK: Replacing

    /// Writes a new certificate and the cluster's roots to the configured files, and returns the paths that changed. A failure changes
    /// nothing, and after a crash the host can be repaired again.
    func replace(by grant: JoinGrant, key: [UInt8], lineage: Set<PublicKeyID>) throws -> [String] {
        let (chain, roots) = (DERCertificate.list(pem: grant.chain), DERCertificate.list(pem: grant.roots))
        let pairs = try HostSetup.replacedPairs(of: configuration)
        let replacement = try KeyPairReplacement(
            .init(certificate: chain[0].pem, key: key), for: pairs, issuers: chain.dropFirst().map(\.pem), trustFile: store.caFile)
        guard replacement.chain.count >= chain.count else {
            throw SetupError("\(pair.certificate) cannot hold a chain, because it is DER or also the CA file: use a separate PEM file")
        }
        let bundles = try newCAFiles(roots: roots, lineage: lineage)
        var files = replacement.files
        for bundle in bundles {
            guard !replacement.files.keys.contains(where: { FileIdentity($0) == FileIdentity(bundle.path) }) else {
                throw SetupError("\(bundle.path) holds both the CA and this host's certificate or key: use a separate file for the CA")
            }
            files[bundle.path] = bundle.new
        }
        try HostSetup.demandLoadable(configuration, pairs, replacing: files)
        let changed = files.filter { (try? CertificateFiles.read($0.key)) != $0.value }.keys.sorted()

        var created = NewFiles()
        do {
            for pair in pairs where !Files.exists(pair.key) { try created.file(pair.key, key, mode: 0o600, owner: try agentAccount()) }
            for bundle in bundles { try Files.renewSecret(bundle.path, with: bundle.new) }
            try replacement.write()
        } catch {
            for bundle in bundles { try? Files.renewSecret(bundle.path, with: bundle.old) }
            created.rollBack()
            throw HostSetup.failure(error)
        }
        store.removeRenewedCertificates()
        return changed
    }

    /// The CA files that have other roots of the cluster than the present ones. Gossip's is last, because the lineage follows from it.
    private func newCAFiles(roots: [DERCertificate], lineage: Set<PublicKeyID>) throws -> [(path: String, old: [UInt8], new: [UInt8])] {
        var bundles: [(path: String, old: [UInt8], new: [UInt8])] = []
        for file in store.listeners.compactMap(\.tls.ca).filter({ $0 != store.caFile && Files.exists($0) }) + [store.caFile] {
            let (old, present) = (try CertificateFiles.read(file), try DERCertificate.list(in: file))
            // The agent's user can write the stored roots, so they must not reach an unrelated file.
            guard present.contains(where: { lineage.contains($0.key) && ca.configured.contains($0) }) else { continue }
            let kept = present.filter { !lineage.contains($0.key) || roots.contains($0) }
            let wanted = kept + roots.filter { !kept.contains($0) && (file == store.caFile || lineage.contains($0.key)) }
            guard wanted != present else { continue }
            guard !KeyFile.isDER(file) || wanted.count == 1 else {
                throw SetupError("\(file) is DER, which holds only one certificate: configure a PEM file instead")
            }
            let others = KeyFile.parts(of: old).filter { !$0.isCertificate }.flatMap(\.bytes)
            bundles.append((file, old, KeyFile.isDER(file) ? wanted[0].der : wanted.flatMap(\.pem) + others))
        }
        return bundles
    }

    /// The user that runs the agent.
    func agentAccount() throws(SetupError) -> Account {
        guard geteuid() == 0 else { return .current }
        guard let owner = Account.owner(of: pair.key) ?? Account.owner(of: Files.parent(of: configuration.database.path) ?? "/") else {
            throw SetupError("\(pair.key) and the data directory are missing: create that directory for the agent's user")
        }
        return owner
    }
}
