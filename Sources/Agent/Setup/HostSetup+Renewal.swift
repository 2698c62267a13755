import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaWeb

/// Implements `patina init renew`, which replaces a member's certificates.
extension HostSetup {
    /// Replaces the certificate and key of a member with those of an invitation, and returns the paths of the pairs that were written.
    package static func renew(_ configuration: AgentConfiguration, by invitation: Invitation) throws -> [AgentConfiguration.KeyPair] {
        let (member, client, trustFile): (AgentConfiguration.KeyPair, AgentConfiguration.KeyPair?, String)
        switch configuration.gossip.security {
        case .mutual(let pair, let file, let caller): (member, client, trustFile) = (pair, caller, file)
        case .server(let pair, let file?): (member, client, trustFile) = (pair, nil, file)
        case .plaintext, .server(_, nil): throw SetupError("this host has no CA-issued certificate: run `patina init join` to get one")
        }
        let own = configuration.gossip.external ?? configuration.gossip.bind
        guard own.isUnspecified ? invitation.address.isOfThisMachine : own.host == invitation.address.host else {
            throw SetupError("the invitation is for \(invitation.address.host), and this host is \(own.host): invite that address")
        }
        return try KeyPairReplacement.exclusively(key: member.key) {
            // A missing key file does not show which user the agent runs as.
            _ = try CertificateFiles.read(member.key)

            // A pair that shares a file with the member's would no longer match unless it is replaced too.
            var pairs = [member]
            if let client, client != member, client.sharesFile(with: pairs) { pairs.append(client) }
            let api = configuration.api.tls.flatMap { $0.server.sharesFile(with: pairs) ? $0 : nil }
            if let api, !pairs.contains(api.server) {
                try demandSameCertificate(api.server, as: pairs)
                pairs.append(api.server)
            }

            let intermediates = KeyFile.parts(of: invitation.caCertificates).map(\.bytes)
                .filter { (try? X509Certificate(pem: $0))?.isSelfIssued == false }
            let replacement = try KeyPairReplacement(invitation.member, for: pairs, issuers: intermediates, trustFile: trustFile)
            let trusted = try CertificateFiles.certificates(in: trustFile).compactMap { try? X509Certificate(pem: $0) }
            guard try replacement.chain.contains(where: { try X509Certificate(pem: $0).isSigned(byOneOf: trusted) }) else {
                throw SetupError("the invitation is for another cluster: its CA is not in \(trustFile)")
            }
            try replacement.check(QUICSecurity(configuration.gossip.security), naming: member.certificate)
            if let api {
                let files = TLSKeyFiles(certificate: api.server.certificate, key: api.server.key)
                do throws(TLSFault) {
                    try ServerIdentity.check(.init(server: files, ca: api.ca), replacing: replacement.files)
                } catch {
                    throw KeyPairReplacement.refusal(files.certificate, because: error)
                }
            }
            try replacement.write()
            return pairs
        }
    }

    /// An invitation cannot replace a certificate that was issued separately for the API, such as one from a public CA.
    private static func demandSameCertificate(_ api: AgentConfiguration.KeyPair, as pairs: [AgentConfiguration.KeyPair]) throws {
        func leaf(_ pair: AgentConfiguration.KeyPair) throws -> X509Certificate? {
            try CertificateFiles.certificates(in: pair.certificate).first.flatMap { try? X509Certificate(pem: $0) }
        }
        guard let own = try leaf(api), try !pairs.contains(where: { try leaf($0)?.isSame(as: own) == true }) else { return }
        throw SetupError(
            "the certificate \(api.certificate) of [api.tls] needs the old key, which a renewal removes: copy \(api.key) to a file of its "
                + "own, and name that file in api.tls.key_file")
    }
}

extension AgentConfiguration.KeyPair {
    fileprivate func sharesFile(with pairs: [Self]) -> Bool {
        let own = [FileIdentity(certificate), FileIdentity(key)]
        return pairs.contains { own.contains(FileIdentity($0.certificate)) || own.contains(FileIdentity($0.key)) }
    }
}
