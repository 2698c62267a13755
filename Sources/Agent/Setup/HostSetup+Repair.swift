import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust

/// Implements `patina init join` with a token on a host that is already set up (`Sources/Trust/ca-protocol.md`).
extension HostSetup {
    /// Changes nothing if a member accepts the host, whatever has become of the token. Otherwise gets a new certificate and roots.
    func rejoin(_ host: HostCredentials, _ order: TokenJoin) async throws -> Outcome {
        let account = try host.agentAccount()
        var outcome = Outcome(start: startCommand(as: account))
        var mayBeMember = false
        do {
            guard let defect = try await defect(of: host, order, mayBeMember: &mayBeMember) else {
                (outcome.notes, outcome.wasMember) = (["this host is already a member of the cluster; nothing was changed"], true)
                return outcome
            }
            let finding = "this host's credentials were not usable (\(defect))"
            do { outcome.notes = try await [finding] + repair(host, order, as: account) } catch let error as SetupError {
                throw SetupError("\(finding), and cannot be replaced: \(error)", code: error.code)
            }
            return outcome
        } catch let error as SetupError where error.code == .hostRemoved {
            let data = Files.parent(of: host.configuration.database.path) ?? host.configuration.database.path
            let folders = data.hasPrefix(folder + "/") ? folder : "\(folder) and \(data)"
            throw SetupError(
                "\(error). To join as a new host, stop the agent, move \(folders) away, and run this command again", code: error.code)
        } catch let error as SetupError {
            var failure = error
            failure.allowsStart = mayBeMember && error.code != .joinTokenForeign
            throw failure
        }
    }

    private var foreignToken: SetupError {
        SetupError(
            "this host is already set up, and the join token is for another cluster: \(configurationFile) has another CA. Use "
                + "--config with a file in another directory for a second agent", code: .joinTokenForeign)
    }

    /// Why the host needs new credentials; nil if a member accepts the present ones. Throws if no member answers.
    ///
    /// - Parameter mayBeMember: set to whether the token is for the host's cluster, and no member has refused the host.
    private func defect(of host: HostCredentials, _ order: TokenJoin, mayBeMember: inout Bool) async throws -> String? {
        let deadline = Instant.now + order.timeout
        var timeout = JoinClient.Limits.firstAttempt
        while true {
            var client = JoinClient(order.token, servers: order.servers, timeout: .zero)
            let welcome = try await client.hello(member: host.leaf?.key)
            let known = host.lineage(welcome?.rotations ?? []).union(host.ca.roots.map(\.key))
            let isRelated = (order.token.pins + JoinToken.rootIDs(welcome?.roots ?? [])).contains(where: known.contains)
            guard isRelated || welcome == nil else { throw foreignToken }
            mayBeMember = isRelated
            if let defect = host.defect(welcome) { return defect }

            // The members that an old token names may all be gone.
            let peers = isRelated ? host.configuration.gossip.bootstrap.compactMap { HostAndPort($0) } : []
            let lists = [order.servers + order.token.servers, peers].map(MembershipProbe.addresses)
            let isAlone = lists.joined().allSatisfy(host.isOwn)
            var (asked, silence) = (Set<Address>(), [String]())
            var (refusal, distrust): (String?, String?) = (nil, nil)
            for members in lists where refusal == nil {
                for member in members where (isAlone || !host.isOwn(member)) && asked.insert(member).inserted {
                    switch await host.probe(timeout: timeout).ask(member) {
                    case .accepted: return nil
                    case .refused(let reason, _): refusal = "\(member): \(reason)"
                    case .untrusted(let reason): distrust = "\(member): \(reason)"
                    case .unanswered(let reason): silence.append("\(member): \(reason)")
                    }
                }
            }
            if refusal != nil { mayBeMember = false }
            if let defect = refusal ?? distrust { return defect }
            guard Instant.now < deadline else {
                let details = silence.isEmpty ? "no name resolves" : silence.joined(separator: "; ")
                throw SetupError(
                    "this host is already set up, but no member has confirmed its credentials (\(details)). No file was changed. If "
                        + "these hosts are gone, name another member with --server", code: .unavailable)
            }
            try await Task.sleep(for: .milliseconds(Int.random(in: JoinClient.Limits.pauseMilliseconds)))
            timeout = max(JoinClient.Limits.firstAttempt, min(JoinClient.Limits.attempt, deadline - Instant.now))
        }
    }

    /// The host keeps its key, so a removed host stays out. Returns what was done.
    private func repair(_ host: HostCredentials, _ order: TokenJoin, as account: Account) async throws -> [String] {
        let configuration = host.configuration
        let names = Self.names(in: try Self.replacedPairs(of: configuration))
        var lineage = Set<PublicKeyID>()
        let (grant, signer, key) = try await requestGrant(order, key: host.key, names: names) { signer in
            guard !host.isOwn(signer) else { throw SetupError("this host cannot be its own signer: use `patina init renew` instead") }
            guard host.address.isUnspecified else { return host.address }
            guard let source = Sockets.source(towards: signer) else { throw SetupError("this host has no route to the signer \(signer)") }
            return Address(high: source.high, low: source.low, port: host.address.port)
        } checkCluster: { welcome in
            lineage = host.lineage(welcome.rotations)
            guard JoinToken.rootIDs(welcome.roots).contains(where: lineage.contains) else { throw foreignToken }
        }
        guard let root = CertificatePath(DERCertificate.list(pem: grant.chain), roots: DERCertificate.list(pem: grant.roots))?.root.key,
            lineage.contains(root)
        else { throw foreignToken }
        guard !host.ca.retired.contains(root) else {
            throw SetupError("the signer \(signer) uses a retired CA: create a join token on another member")
        }
        // A new key must not let a removed host back in.
        if let old = host.leaf, old.publicKey != Certificates.publicKey(of: key) {
            let answer = await MembershipProbe(grant, key: key, timeout: JoinClient.Limits.attempt).send(signer, [old.key])
            guard case .accepted(let isRevoked) = answer else {
                throw SetupError("the signer \(signer) did not say whether the previous key is revoked: try again", code: .unavailable)
            }
            if isRevoked { throw SetupError("this host was removed from the cluster", code: .hostRemoved) }
        }
        // Clusters that share a CA differ in these settings.
        let own = ConfigurationEntry.shared(by: configuration, cluster: configuration.gossip.cluster)
        for name in ConfigurationEntry.identifying {
            let theirs = grant.settings.first { $0.key == name }
            guard theirs == own.first(where: { $0.key == name }) else {
                throw SetupError(
                    "the join token is for another cluster: its \(name) is \(theirs?.value ?? "not set"), unlike that in "
                        + configurationFile, code: .joinTokenForeign)
            }
        }

        var data = NewFiles()
        if let path = Files.parent(of: configuration.database.path) { try data.folder(path, mode: 0o750, owner: account) }
        let written = try KeyPairReplacement.exclusively(key: host.pair.key) { try host.replace(by: grant, key: key, lineage: lineage) }
        try? Files.remove(pendingKeyFile)
        var notes = ["the signer \(signer) issued a new certificate"] + data.paths.map { "created \($0)" } + written.map { "wrote \($0)" }
        notes += addBootstrapPeers(grant.bootstrap.filter { $0.literal.map(host.isOwn) != true }, to: configuration)
        if Files.exists(configuration.database.path) {
            notes.append("kept \(configuration.database.path): its rows will replicate to the cluster")
        }
        return notes + (hasUnit ? [] : ["if the agent is running, restart it"])
    }

    /// All the members that the host knew may have been replaced while it was away. Returns a note if the list had none of the peers.
    private func addBootstrapPeers(_ peers: [HostAndPort], to configuration: AgentConfiguration) -> [String] {
        let present = configuration.gossip.bootstrap
        guard !peers.isEmpty, !present.compactMap({ HostAndPort($0) }).contains(where: peers.contains) else { return [] }
        let (wanted, list) = (present + peers.map(\.description), peers.map(\.description).joined(separator: ", "))
        let entry = ConfigurationEntry("gossip.bootstrap", .array(wanted.map { .string($0) }))
        guard let text = try? entry.applied(to: Files.text(configurationFile)),
            (try? AgentConfiguration.parse(text, file: configurationFile))?.gossip.bootstrap == wanted,
            (try? Files.renewSecret(configurationFile, with: Array(text.utf8))) != nil
        else { return ["warning: \(configurationFile) cannot be edited: add \(list) to gossip.bootstrap"] }
        return ["added \(list) to gossip.bootstrap"]
    }
}
