import Glibc
import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust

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
    var pendingKeyFile: String { "\(folder)/joining_key.pem" }

    package func join(_ order: TokenJoin) async throws -> Outcome {
        if Files.exists(configurationFile), let host = try HostCredentials(.load(file: configurationFile, environment: [:])) {
            return try await rejoin(host, order)
        }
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
        let planned = try check(
            given.map { $0.port == 0 ? Address(high: $0.high, low: $0.low, port: Self.defaultPort) : $0 } ?? Self.defaultAPI)
        let (grant, signer, key) = try await requestGrant(order, address: address) { try Self.demandNoForeignDatabase(planned, $0) }
        let own = try address(towards: signer)

        var setup = self
        if order.token.options.contains(.ephemeral) { setup.settings.append(ConfigurationEntry(enabling: "gossip.ephemeral")) }
        let peers = grant.bootstrap.filter { $0.literal != own }.map(\.description)
        let invitation = Invitation(
            address: own, bootstrap: peers.isEmpty ? [signer.description] : peers, member: .init(certificate: grant.chain, key: key),
            caCertificates: grant.roots)
        var extras = Extras(settings: grant.settings, schema: grant.schema ?? [])
        extras.writeState = { configuration, account, files in
            let path = DenialFile.path(database: Self.absolute(configuration.database.path))
            // An existing file belongs to the agent, which may be running.
            guard !grant.revocations.isEmpty, !Files.exists(path), let key = DERCertificate(pem: grant.chain)?.key else { return }
            try files.file(path, Denials.file(ofJoining: key, revocations: grant.revocations), owner: account)
        }
        var outcome = try setup.setUp(invitation, extras)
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

    /// Gets a certificate that a member has accepted.
    ///
    /// - Parameters:
    ///   - key: the host's private key; nil for a new one.
    ///   - names: for the certificate, in addition to those of the order.
    ///   - address: returns the host's advertised address, given the signer.
    func requestGrant(
        _ order: TokenJoin, key: [UInt8]? = nil, names: [String] = [], address: (Address) throws -> Address,
        checkCluster: (JoinClient.Welcome) throws -> Void
    ) async throws -> (grant: JoinGrant, signer: Address, key: [UInt8]) {
        var pending = NewFiles()
        let key = try key ?? (order.token.options.contains(.singleUse) ? pendingKey(&pending) : Certificates.makeKey().pem)
        let further: [String] = (order.address?.names ?? []) + order.names
        var client = JoinClient(order.token, servers: order.servers, timeout: order.timeout)
        do {
            let (grant, signer) = try await client.join(key: key) { signer in
                var seen = Set<String>()
                return try (names + [address(signer).host] + further).filter { seen.insert($0).inserted }
            } checkCluster: {
                try checkCluster($0)
            } objection: { grant, signer, timeout in
                let own = try address(signer)
                try Self.verify(grant.chain, key: key, roots: grant.roots, address: own)
                let members = MembershipProbe.addresses(of: order.servers + order.token.servers).filter { $0 != own }
                return await MembershipProbe(grant, key: key, timeout: timeout).objection(toGrantOf: signer, members: members)
            }
            return (grant, signer, key)
        } catch let error as SetupError
            where [.joinTokenUsed, .joinTokenRevoked, .joinTokenExpired, .joinTokenForeign, .badRequest].contains(error.code)
        {
            pending.rollBack()
            throw error
        }
    }

    /// A host that has lost its configuration still has the state of its cluster's CA next to the database.
    private static func demandNoForeignDatabase(_ configuration: AgentConfiguration, _ welcome: JoinClient.Welcome) throws(SetupError) {
        let roots =
            DERCertificate.list(pem: welcome.roots) + welcome.rotations.compactMap { RotationProof(bytes: $0, using: .gnuTLS)?.sponsor }
        let database = configuration.database.path
        guard Files.exists(database), let store = CertificateStore(configuration), store.hasState(unrelatedTo: roots) else { return }
        throw SetupError(
            "\(database) belongs to another cluster than the join token, as \(store.folder) shows. Move both away, or only that "
                + "directory if the rows should replicate to the token's cluster", code: .joinTokenForeign)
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

    /// Enables and starts the systemd unit.
    package func startService(restarts: Bool, timeout: Duration) throws(SetupError) {
        try ServiceUnit.start(restarts: restarts, timeout: timeout)
    }
}
