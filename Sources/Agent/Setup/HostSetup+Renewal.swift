import Glibc
import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust
import PatinaWeb

/// Implements `patina init renew`, which replaces a member's certificates.
extension HostSetup {
    /// Replaces the certificate and key of a member with those of an invitation, and returns the paths of the pairs that were written.
    ///
    /// - Parameter dropsNames: accept a certificate that lacks names of the old one.
    package static func renew(
        _ configuration: AgentConfiguration, by invitation: Invitation, dropsNames: Bool
    ) throws -> [AgentConfiguration.KeyPair] {
        guard let member = configuration.gossip.security.keyPairs.first, let trustFile = configuration.gossip.security.caFile else {
            throw SetupError("this host has no CA-issued certificate: run `patina init join` to get one")
        }
        let own = configuration.gossip.external ?? configuration.gossip.bind
        guard own.isUnspecified ? invitation.address.isOfThisMachine : own.host == invitation.address.host else {
            throw SetupError("the invitation is for \(invitation.address.host), and this host is \(own.host): invite that address")
        }
        return try KeyPairReplacement.exclusively(key: member.key) {
            // A missing key file does not show which user the agent runs as.
            _ = try CertificateFiles.read(member.key)

            let pairs = try replacedPairs(of: configuration)
            let intermediates = KeyFile.parts(of: invitation.caCertificates).map(\.bytes)
                .filter { (try? X509Certificate(pem: $0))?.isSelfIssued == false }
            let replacement = try KeyPairReplacement(invitation.member, for: pairs, issuers: intermediates, trustFile: trustFile)
            let now = time(nil)
            let trusted = try CertificateFiles.certificates(in: configuration.withEffectiveCertificates.gossip.security.caFile ?? trustFile)
            let validity = ChainValidity(presented: replacement.chain, trusted: trusted, now: now)
            if let rejection = ChainRejection(presented: replacement.chain, trusted: trusted),
                validity?.isTrusted == true || rejection.violatesConstraint
            {
                throw SetupError("the invitation cannot be used with \(trustFile), because \(rejection)")
            }
            guard let chain = validity, chain.isTrusted else {
                throw SetupError(
                    "the invitation is for another cluster: its CA is not in \(trustFile). If this host has missed a CA rotation, run "
                        + "`patina init join` with a join token")
            }
            if let problem = chain.dateProblem(at: now) {
                throw SetupError("the invitation cannot be used with \(trustFile), because \(problem)")
            }
            if !dropsNames { try demandNames(of: pairs, in: invitation) }
            try demandLoadable(configuration, pairs, replacing: replacement.files)
            try replacement.write()
            return pairs
        }
    }

    /// The pairs that get a new member certificate. It is valid for both gossip roles, and a listener's pair must be replaced too if it
    /// shares a file.
    static func replacedPairs(of configuration: AgentConfiguration) throws -> [AgentConfiguration.KeyPair] {
        var pairs: [AgentConfiguration.KeyPair] = []
        for pair in configuration.gossip.security.keyPairs where !pairs.contains(pair) { pairs.append(pair) }
        for (section, tls) in configuration.tlsSections where tls.server.sharesFile(with: pairs) && !pairs.contains(tls.server) {
            try demandSameCertificate(tls.server, of: section, as: pairs)
            pairs.append(tls.server)
        }
        return pairs
    }

    /// Throws unless gossip and the listeners with these pairs could load their files with the new content, which is given by path.
    static func demandLoadable(
        _ configuration: AgentConfiguration, _ pairs: [AgentConfiguration.KeyPair], replacing files: [String: [UInt8]]
    ) throws(CertificateError) {
        do { try QUICSecurity(configuration.gossip.security).check(replacing: files) } catch {
            throw KeyPairReplacement.refusal(pairs[0].certificate, because: error)
        }
        for (_, tls) in configuration.tlsSections where pairs.contains(tls.server) {
            do throws(TLSFault) { try ServerIdentity.check(.init(tls), replacing: files) } catch {
                throw KeyPairReplacement.refusal(tls.server.certificate, because: error)
            }
        }
    }

    /// The DNS names and addresses in the certificates of these pairs, without the member name.
    static func names(in pairs: [AgentConfiguration.KeyPair]) -> [String] {
        var seen: Set<String> = [MemberCertificate.name]
        return pairs.compactMap { try? CertificateFiles.certificates(in: $0.certificate).first }
            .flatMap { (try? X509Certificate(pem: $0))?.alternativeNames.map(\.description) ?? [] }
            .filter { seen.insert($0).inserted }
    }

    /// Clients that use a name would fail once it is gone.
    private static func demandNames(of pairs: [AgentConfiguration.KeyPair], in invitation: Invitation) throws {
        let new = try X509Certificate(pem: invitation.member.certificate)
        let lost = names(in: pairs).filter { !new.names($0) }
        guard !lost.isEmpty else { return }
        throw SetupError(
            "the new certificate lacks these names of the old one: \(lost.joined(separator: ", ")). Keep them with `patina init invite "
                + "\(invitation.address)\(lost.map { " --name \(shellWord($0))" }.joined())`, or pass --drop-names")
    }

    /// An invitation cannot replace a certificate that was issued separately for a listener, such as one from a public CA.
    private static func demandSameCertificate(
        _ api: AgentConfiguration.KeyPair, of section: TLSSection, as pairs: [AgentConfiguration.KeyPair]
    ) throws {
        func leaf(_ pair: AgentConfiguration.KeyPair) throws -> X509Certificate? {
            try CertificateFiles.certificates(in: pair.certificate).first.flatMap { try? X509Certificate(pem: $0) }
        }
        guard let own = try leaf(api), try !pairs.contains(where: { try leaf($0)?.isSame(as: own) == true }) else { return }
        throw SetupError(
            "the certificate \(api.certificate) of [\(section.key)] needs the old key, which a renewal removes: copy \(api.key) to a "
                + "file of its own, and name that file in \(section.key).key_file")
    }
}

extension AgentConfiguration.Security {
    var caFile: String? {
        switch self {
        case .plaintext: nil
        case .server(_, let file): file
        case .mutual(_, let file, _): file
        }
    }

    /// The server's pair, and the client's if there is one.
    var keyPairs: [AgentConfiguration.KeyPair] {
        switch self {
        case .plaintext: []
        case .server(let pair, _): [pair]
        case .mutual(let server, _, let client): [server, client]
        }
    }
}

extension AgentConfiguration.KeyPair {
    fileprivate func sharesFile(with pairs: [Self]) -> Bool {
        let own = [FileIdentity(certificate), FileIdentity(key)]
        return pairs.contains { own.contains(FileIdentity($0.certificate)) || own.contains(FileIdentity($0.key)) }
    }
}
