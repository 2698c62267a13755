import PatinaHost
import PatinaJSON
import PatinaProtocol

/// How hosts learn of a signer that has no record, and check on a signer that changes the roots.
extension CertificateService {
    // MARK: Announcing

    /// Announces a signer that `init cluster` made, or whose record was lost with the database.
    ///
    /// An older release never becomes ready in a cluster with records, and may still join with an invitation. So the signer writes its
    /// record only if a command has written another, and until then tells each member directly.
    func announceOwnSigners() async {
        let (known, hasAdmitted) = state.withLock { ($0.statements, $0.lastJoin > 0) }
        guard let known else { return }
        let own = ownSigners.map(\.key.certificate.key).filter { key in !known.contains { $0.grant?.certificate.key == key } }
        let missing = view.ca.grants.filter { $0.grant.map { own.contains($0.certificate.key) } == true }
        guard !missing.isEmpty else { return }
        let hasRecords = !known.isEmpty || hasAdmitted || !revocations.keys.isEmpty
        guard hasRecords, await node.allSupportClusterRecords() else { return await introduce(missing) }
        try? await node.changeClusterRecords(missing.map { .put($0.record) })
    }

    private func introduce(_ grants: [CAStatement]) async {
        let texts = grants.map { JSONValue(binary: $0.bytes) }
        // Older releases announce no key.
        let (hosts, now) = (await knownHosts().filter { $0.isPresent && $0.actor != node.actor && !$0.keys.isEmpty }, node.unixTime)
        let (present, pause) = (Set(hosts.map(\.actor)), Limits.reintroduction)
        let waiting = state.withLock { state in
            state.introductions = state.introductions.filter { present.contains($0.key) && (1...pause.success).contains($0.value - now) }
            return state.introductions
        }
        let due = hosts.filter { waiting[$0.actor] == nil }.shuffled(using: node).prefix(Limits.introductions)
        for (actor, answer) in await ask(.introduce, .members(("grants", .array(texts))), ofEach: Array(due)) {
            state.withLock { $0.introductions[actor] = now + ((try? answer.get()) == nil ? pause.failure : pause.success) }
        }
    }

    /// Accepts what `introduce` sent. The root's signature makes a grant count, as in a record.
    func acceptIntroduction(_ content: JSONValue) async throws -> JSONValue {
        let grants = try (content["grants"]?.array ?? []).prefix(ClusterCA.Limits.roots).map {
            try CAStatement(bytes: $0.binary ?? [], using: crypto)
        }
        guard grants.allSatisfy({ $0.grant != nil }) else { throw CAError("only a signer can be introduced") }
        try await change { [self] in try update { ca in _ = ca.learn(grants, revocations, now: node.unixTime) } }
        return .object([])
    }

    // MARK: Confirming

    /// Asks other members whether the signers behind a statement are revoked. Records arrive in any order, and a host that is cut off may
    /// hear from a removed signer first.
    func confirmStatement() async {
        guard let statement = state.withLock({ $0.unconfirmed }).shuffled(using: node).first else { return }
        guard await areUnrevoked(view.ca.vouchers(of: statement), accordingTo: knownHosts()) else { return }
        state.withLock { _ = $0.confirmed.insert(statement) }
        try? await change { [self] in refresh() }
    }

    /// Whether at least one witness answers, and none knows one of these signers to be revoked. True if none of the hosts is a witness.
    func areUnrevoked(_ keys: [PublicKeyID], accordingTo hosts: [KnownHost]) async -> Bool {
        let grants = view.ca.grants.compactMap(\.grant).filter { keys.contains($0.certificate.key) }
        let witnesses = hosts.witnesses(for: grants, asker: node.actor)
        let asked = Array(witnesses.filter(\.isPresent).shuffled(using: node).prefix(Limits.witnesses))
        let answers = await ask(.revoked, .members(("keys", .array(keys.map { .string("\($0)") }))), ofEach: asked)
        let verdicts = answers.compactMap { try? $0.answer.get() }.map { $0["revoked"] == .boolean(false) }
        return witnesses.isEmpty || !verdicts.isEmpty && !verdicts.contains(false)
    }

    // MARK: Identifying

    /// Finds the signers that have got a new host key since their grant, and returns the members. A host with a signer's name
    /// counts only if it signs its host key with that signer's key.
    @discardableResult
    func identifySigners() async -> [KnownHost] {
        let (hosts, grants) = (await knownHosts(), view.ca.signers(revocations, now: node.unixTime).map(\.grant))
        var proven: [PublicKeyID: PublicKeyID] = [:]
        for grant in grants where !hosts.holding(grant).contains(where: \.isPresent) {
            let named = hosts.filter { $0.isPresent && ($0.resembles(grant) || $0.name == grant.host) }
            guard let host = named.first(where: { $0.resembles(grant) }) ?? named.first, let key = host.keys.first,
                await proves(host, key: key, toHold: grant)
            else { continue }
            proven[grant.certificate.key] = key
        }
        guard !proven.isEmpty else { return hosts }
        state.withLock { [proven] state in
            let current = grants.map(\.certificate.key)
            state.signerHostKeys = state.signerHostKeys.filter { current.contains($0.key) }.merging(proven) { $1 }
        }
        return await knownHosts()
    }

    private func proves(_ host: KnownHost, key: PublicKeyID, toHold grant: SignerGrant) async -> Bool {
        if node.mutant == .signersByName { return true }
        let answer = try? await ask(.signerProof, .members(("signer", .string("\(grant.certificate.key)"))), of: host)
        guard let signature = answer?["signature"]?.binary else { return false }
        return crypto.verifies(signature, of: Self.claim(hostKey: key), publicKey: grant.certificate.publicKey)
    }

    /// Answers `identifySigners`.
    func proof(ofSigner signer: PublicKeyID?) async throws -> JSONValue {
        guard let own = ownSigners.first(where: { $0.key.certificate.key == signer }),
            let key = await node.register()?.ownKeys.first
        else { throw CAError("the host is not that signer") }
        return try await node.runBlocking { [self] in
            .members(("signature", try JSONValue(binary: crypto.signature(of: Self.claim(hostKey: key), by: own.key.key))))
        }
    }

    private static func claim(hostKey: PublicKeyID) -> [UInt8] { Array("patina signer host\0".utf8) + hostKey.bytes }
}
