import Glibc
import PatinaIO
import PatinaProtocol
import PatinaRuntime

/// Implements `patina init join` with a token.
extension HostSetup {
    package struct TokenJoin: Sendable {
        package let token: JoinToken
        /// This host's advertised address; nil for the one from which it reaches the signer.
        package var address: HostAndPort?
        /// Further names for the certificate.
        package var names: [String] = []
        /// Members to try before those that the token names.
        package var servers: [HostAndPort] = []
        package var timeout = Duration.seconds(30)

        package init(_ token: JoinToken) { self.token = token }
    }

    /// Holds the key between attempts with a single-use token, which works again only for the key that used it.
    private var pendingKeyFile: String { "\(folder)/joining_key.pem" }

    package func join(_ order: TokenJoin) async throws -> Outcome {
        if let outcome = try await existingMembership(order) { return outcome }
        let given = try order.address?.memberAddress(isLocal: true) ?? listen.flatMap { $0.isUnspecified ? nil : $0 }
        func address(towards signer: Address) throws(SetupError) -> Address {
            guard let own = given ?? Sockets.source(towards: signer) else {
                throw SetupError("this host has no route to the signer \(signer): check the network, or pass --address")
            }
            let port = given == nil ? listen?.port ?? 0 : own.port
            let address = Address(high: own.high, low: own.low, port: port == 0 ? Self.defaultPort : port)
            guard address != signer else { throw SetupError("\(address) is the signer's address: choose another port with --address") }
            guard !address.isLoopback || signer.isLoopback || signer.isOfThisMachine else {
                throw SetupError("other hosts cannot reach the loopback address \(address.host): pass this host's own with --address")
            }
            return address
        }
        // Find local obstacles before a single-use token is spent.
        try check(given.map { $0.port == 0 ? Address(high: $0.high, low: $0.low, port: Self.defaultPort) : $0 } ?? Self.defaultAPI)
        var pending = NewFiles()
        let key = try order.token.options.contains(.singleUse) ? pendingKey(&pending) : Certificates.makeKey().pem

        var client = JoinClient(order.token, servers: order.servers, timeout: order.timeout)
        let (grant, signer): (JoinGrant, Address)
        do {
            (grant, signer) = try await client.join(key: key) { signer in
                try [address(towards: signer).host] + (order.address?.names ?? []) + order.names
            }
        } catch let error as SetupError
            where [.joinTokenUsed, .joinTokenRevoked, .joinTokenExpired, .joinTokenForeign, .badRequest].contains(error.code)
        {
            pending.rollBack()
            throw error
        }
        let own = try address(towards: signer)
        try Self.verify(grant.chain, key: key, roots: grant.roots, address: own)

        var setup = self
        if order.token.options.contains(.ephemeral) { setup.settings.append(ConfigurationEntry(enabling: "gossip.ephemeral")) }
        let peers = grant.bootstrap.filter { $0.literal != own }.map(\.description)
        let invitation = Invitation(
            address: own, bootstrap: peers.isEmpty ? [signer.description] : peers, member: .init(certificate: grant.chain, key: key),
            caCertificates: grant.roots)
        var outcome = try setup.setUp(invitation, Extras(settings: grant.settings, schema: grant.schema ?? []))
        try? Files.remove(pendingKeyFile)
        outcome.notes.insert("the signer \(signer) issued a certificate for \(own)", at: 0)
        if grant.schema == nil,
            (try? SchemaFiles.load(AgentConfiguration.load(file: configurationFile).database.schemaPaths))?.isEmpty != false
        {
            outcome.hasSchema = false
            outcome.notes.append("warning: the signer's schema files are unreadable or too large to send: copy them to this host first")
        }
        return outcome
    }

    private func pendingKey(_ files: inout NewFiles) throws -> [UInt8] {
        if let key = try? CertificateFiles.read(pendingKeyFile), (try? X509Key(pem: key)) != nil { return key }
        let key = try Certificates.makeKey().pem
        do throws(SystemError) {
            // A crash may have left an incomplete file.
            try? Files.remove(pendingKeyFile)
            try files.folder(folder)
            try files.file(pendingKeyFile, key, mode: 0o600)
        } catch {
            files.rollBack()
            throw Self.failure(error)
        }
        return key
    }

    /// Throws unless peers will accept the certificate.
    private static func verify(_ pem: [UInt8], key: [UInt8], roots: [UInt8], address: Address) throws {
        let (now, chain) = (time(nil), CertificateFiles.certificates(of: pem, isDER: false))
        let trusted = CertificateFiles.certificates(of: roots, isDER: false)
        // Signers of earlier releases do not verify what they issue.
        if let rejection = ChainRejection(presented: chain, trusted: trusted) {
            throw SetupError("the certificate that the signer issued is invalid, because \(rejection)")
        }
        guard let validity = ChainValidity(presented: chain, trusted: trusted, now: now),
            validity.isTrusted, let leaf = try? X509Certificate(pem: chain[0]), leaf.names(address.host),
            try X509Key(pem: key).belongs(to: leaf)
        else { throw SetupError("the signer's certificate is not for this host, or not from the cluster's CA: try again") }
        if let problem = validity.dateProblem(at: now) { throw SetupError("the signer's response cannot be used, because \(problem)") }
    }

    /// The outcome for a host that is already a member of the token's cluster, whatever has become of the token; nil for any other host.
    private func existingMembership(_ order: TokenJoin) async throws -> Outcome? {
        guard Files.exists(configurationFile) else { return nil }
        let configuration = try AgentConfiguration.load(file: configurationFile, environment: [:])
        guard case .mutual(let pair, let ca, _) = configuration.withEffectiveCertificates.gossip.security,
            case .mutual(_, let configured, _) = configuration.gossip.security
        else { return nil }
        let retired = (try? CertificateStore(configuration)?.readCA(for: configured))?.retired ?? []
        let own = try (DERCertificate.list(in: ca) + DERCertificate.list(in: configured)).map(\.key) + retired
        let key = try DERCertificate.list(in: pair.certificate).first?.key
        var client = JoinClient(order.token, servers: order.servers, timeout: .zero)
        var known = order.token.pins
        do {
            known += try await client.hello(member: key).map { JoinToken.rootIDs($0.roots) } ?? []
        } catch let error as SetupError where error.code == .hostRemoved {
            let data = Files.parent(of: configuration.database.path) ?? configuration.database.path
            let folders = data.hasPrefix(folder + "/") ? folder : "\(folder) and \(data)"
            throw SetupError(
                "\(error). To join as a new host, stop the agent, move \(folders) away, and run this command again",
                code: error.code)
        }
        guard known.contains(where: own.contains) else {
            throw SetupError(
                "this host is already set up, and the join token is for another cluster: \(configurationFile) has another CA. Use "
                    + "--config with a file in another directory for a second agent", code: .joinTokenForeign)
        }
        var outcome = Outcome(notes: ["this host is already a member of the cluster; nothing was changed"])
        outcome.wasMember = true
        outcome.start = startCommand(as: Account.owner(of: pair.key) ?? .current)
        return outcome
    }

    /// Enables and starts the systemd unit.
    package func startService(restarts: Bool, timeout: Duration) throws(SetupError) {
        try ServiceUnit.start(restarts: restarts, timeout: timeout)
    }
}
