import Glibc
import PatinaIO
import PatinaProtocol
import PatinaTOML
import PatinaTrust

/// Everything that one host needs to join a cluster, as text that can be pasted between terminals. It contains that host's private key, but
/// never the CA's.
package struct Invitation: Hashable {
    /// The host's advertised address.
    package let address: Address
    /// The peers that it joins through.
    let bootstrap: [String]
    let member: Certificates.Issued
    /// The trusted CA certificates, as PEM.
    let caCertificates: [UInt8]
    /// The cluster's values of `ConfigurationEntry.ofSchema`. Older releases ignore their lines.
    var settings: [ConfigurationEntry] = []

    private static let title = "Patina invitation"
    private static let format = "1"
    static let lastLine = "End of the invitation"

    var validity: ChainValidity? { validity(at: time(nil)) }

    /// Set if the CA expires before the host's certificate.
    package var warning: String? { validity?.shortLivedCA }

    private func validity(at now: time_t) -> ChainValidity? {
        func blocks(_ pem: [UInt8]) -> [[UInt8]] { pemBlocks("CERTIFICATE", in: String(decoding: pem, as: UTF8.self)) }
        return ChainValidity(presented: blocks(member.certificate), trusted: blocks(caCertificates), now: now)
    }

    /// The host's certificate comes before those of the CAs.
    package var text: String {
        var lines = ["\(Self.title) \(Self.format)", "address \(address)"] + bootstrap.map { "bootstrap \($0)" }
        lines += settings.map { "setting \($0.key) \($0.value)" }
        let blocks = String(decoding: member.key + member.certificate + caCertificates, as: UTF8.self)
        return lines.joined(separator: "\n") + "\n" + blocks + Self.lastLine
    }
}

extension Invitation {
    /// Creates an invitation for a host to the cluster of the agent with this configuration.
    ///
    /// - Parameters:
    ///   - names: further DNS names and addresses for the certificate. An invitation for this host itself keeps those that it has.
    ///   - caKey: the path of the CA's key; nil for `ca_key.pem` next to the CA certificate.
    package init(for host: HostAndPort, names: [String], by configuration: AgentConfiguration, caKey: String?) throws {
        let address = try host.memberAddress(isLocal: false)
        guard let ca = configuration.gossip.security.caFile else {
            throw SetupError("this host has no CA (gossip.tls.ca_file): `patina init cluster` creates a cluster with one")
        }
        let key = caKey ?? "\(Files.parent(of: ca) ?? "")/\(Certificates.caKeyFile)"
        guard access(key, R_OK) == 0 else {
            throw SetupError(
                "cannot read the CA key \(key): \(SystemError("access").reason). Create invitations on the host and as the "
                    + "user that ran `patina init cluster`, or pass --ca-key if the key was moved")
        }
        // After a rotation, the configured file has the old root.
        let roots = configuration.withEffectiveCertificates.gossip.security.caFile ?? ca
        let signer: Certificates.Signer
        do throws(CertificateError) { signer = try Certificates.Signer(.init(certificate: roots, key: key)) } catch {
            guard case .mismatch = error else { throw error }
            throw SetupError("\(error). After `patina ca rotate`, the root key is on the host that ran it")
        }
        let own = configuration.gossip.external ?? configuration.gossip.bind
        let known = (own.isUnspecified ? [] : [own.description]) + configuration.gossip.bootstrap
        guard !known.isEmpty else {
            throw SetupError("the configuration has no address at which other hosts can reach this one: set gossip.external_addr")
        }
        let text = String(decoding: try CertificateFiles.certificates(in: roots).joined(), as: UTF8.self)
        let kept = own.host == address.host ? HostSetup.names(in: configuration.gossip.security.keyPairs) : []
        self.init(
            address: address, bootstrap: known.filter { $0 != address.description },
            member: try Certificates.makeMember(
                at: address, names: host.names + names + kept.filter { HostAndPort($0) != nil }, by: signer),
            caCertificates: pemBlocks("CERTIFICATE", in: text).flatMap { $0 })
        settings = ConfigurationEntry.shared(by: configuration, cluster: 0).filter { ConfigurationEntry.ofSchema.contains($0.key) }
        if let problem = validity?.dateProblem(at: time(nil)) {
            throw SetupError("an invitation from \(ca) cannot work, because \(problem)")
        }
    }

    /// Stops reading at the invitation's last line, so that pasting one needs no end of input.
    package init(reading descriptor: CInt) throws(SetupError) {
        try self.init(text: PastedText.read(descriptor, expecting: "an invitation"))
    }

    /// Parses and validates an invitation, ignoring any text before and after it.
    package init(text: String, now: time_t = time(nil)) throws(SetupError) {
        let all = text.split(whereSeparator: \.isNewline).map { $0.split(whereSeparator: \.isWhitespace).joined(separator: " ") }
        func damaged(_ what: String) -> SetupError { SetupError("the invitation is damaged: \(what); copy all of it again") }
        func isTitle(_ line: String) -> Bool { line.hasPrefix(Self.title + " ") && Int(line.dropFirst(Self.title.count + 1)) != nil }
        guard let first = all.firstIndex(where: isTitle) else {
            if all.contains(where: { $0.hasPrefix("\(Self.title) \(Self.format) ") }) { throw damaged("its lines have been joined") }
            throw SetupError(
                "there is no invitation on standard input: it starts with the line \"\(Self.title) \(Self.format)\", and "
                    + "`patina init invite` prints it on the first host")
        }
        guard all[first] == "\(Self.title) \(Self.format)" else {
            throw SetupError("the invitation is from a newer version of Patina: upgrade this host")
        }
        guard let last = all[first...].firstIndex(of: Self.lastLine) else { throw damaged("its last line is missing") }
        let lines = all[first..<last]
        func values(_ name: String) -> [String] { lines.filter { $0.hasPrefix(name + " ") }.map { String($0.dropFirst(name.count + 1)) } }

        guard let address = values("address").first.flatMap({ Address($0) }), address.port != 0 else { throw damaged("it has no address") }
        let body = lines.joined(separator: "\n")
        let blocks = pemBlocks("CERTIFICATE", in: body)
        let certificates = blocks.compactMap { try? X509Certificate(pem: $0) }
        guard certificates.count == blocks.count, blocks.count >= 2 else { throw damaged("a certificate cannot be read") }
        guard let key = pemBlocks("PRIVATE KEY", in: body).first, let parsed = try? X509Key(pem: key), parsed.isSound,
            parsed.belongs(to: certificates[0])
        else { throw damaged("its key does not match its certificate") }
        let isSigned = certificates[0].isSigned(byOneOf: Array(certificates.dropFirst()))
        if let rejection = ChainRejection(presented: [blocks[0]], trusted: Array(blocks.dropFirst())),
            isSigned || rejection.violatesConstraint
        {
            throw SetupError("the invitation cannot be used, because \(rejection)")
        }
        guard isSigned else { throw damaged("its certificate is not signed by its CA") }
        guard certificates[0].names(address.host) else { throw damaged("its certificate is not for \(address.host)") }
        self.init(
            address: address, bootstrap: values("bootstrap"), member: .init(certificate: blocks[0], key: key),
            caCertificates: blocks.dropFirst().flatMap { $0 })
        settings = ConfigurationEntry.ofSchema.compactMap { key in
            values("setting \(key)").first.flatMap { ConfigurationEntry(received: key, toml: $0) }
        }
        if let problem = validity(at: now)?.dateProblem(at: now) { throw SetupError("the invitation cannot be used, because \(problem)") }
    }
}
