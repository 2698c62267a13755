import PatinaHost
import PatinaJSON
import PatinaProtocol

/// How a host that was away learns of new roots and signers. It cannot sync their records, because it has no valid certificate yet.
extension CertificateService {
    // MARK: Answering

    private func rotationProofs() async throws -> [RotationProof] {
        try await node.clusterRecords(of: .rotationProof).suffix(RotationProof.limit).compactMap {
            RotationProof(bytes: $0.value, using: crypto)
        }
    }

    /// Throws unless the chain is from the cluster's CA, or from a retired root that still counts for its key.
    func renewablePath(_ chain: [DERCertificate]) async throws -> CertificatePath {
        let (ca, statements) = state.withLock { ($0.view.ca, $0.statements ?? []) }
        guard let leaf = chain.first else { throw CAError("the request has no certificate") }
        let exempt = try await node.runBlocking {
            CertificatePath(chain, roots: ca.roots) == nil ? ca.exemptRoots(for: leaf.key, by: statements) : []
        }
        let proofs = exempt.isEmpty ? [] : try await rotationProofs()
        let retired = proofs.flatMap { [$0.sponsor, $0.root] }.filter { exempt.contains($0.key) }
        return try await node.runBlocking { [self] in try ca.renewable(chain, revocations, retired: retired) }
    }

    /// The announcements that lead to the current roots, and the grants of the current signers. A revoked chain gets only the
    /// announcements, without which its host could not authenticate the refusal.
    func history(for chain: [DERCertificate]) async throws -> JSONValue {
        let (ca, revocations) = (view.ca, revocations)
        let all = try await rotationProofs()
        var isRevoked = false
        if !revocations.keys.isEmpty {
            let roots: [DERCertificate] = ca.roots + all.map(\.sponsor)
            isRevoked = try await node.runBlocking {
                CertificatePath(chain, roots: roots).map { revocations.bars($0.leaf.key, issuers: $0.issuers) } == true
            }
        }
        if !isRevoked { _ = try await renewablePath(chain) }
        let proofs = RotationProof.leading(to: ca.roots.map(\.key).filter { !revocations.contains($0) }, among: all)
        let signers: [SignerGrant] = isRevoked ? [] : ca.signers(revocations, now: node.unixTime).map(\.grant)
        let statements = proofs.map(\.statement) + ca.grants.filter { $0.grant.map(signers.contains) == true }
        let texts = statements.map { JSONValue(binary: $0.bytes) }
        return .members(("statements", .array(texts)), ("revoked", .boolean(isRevoked)))
    }

    // MARK: Asking

    /// Runs until its task is cancelled.
    func followMissedChanges() async {
        var (pause, backoff) = (Limits.tick, Limits.tick)
        var refusals = Set<String>()
        var round = 0
        while await node.sleep(for: pause) {
            let view = view
            // A host that has not synced yet knows no signer, but its certificate shows that there is one.
            let paths = view.certificates.compactMap(\.path)
            let managed = paths.first { view.ca.renews($0) || $0.intermediates.first?.isSigner == true }
            // An invitation's certificate is from the root itself, so its host cannot tell, and asks all the same.
            let path = managed ?? (round > 0 ? paths.first(where: \.intermediates.isEmpty) : nil)
            round += 1
            let targets = path == nil ? [] : await historySources(isStarting: round <= Limits.historyRoundsAtStart)
            guard let path, !targets.isEmpty else {
                (pause, backoff, refusals) = (.seconds(Limits.survey), Limits.tick, [])
                continue
            }
            for target in targets where !Task.isCancelled {
                do { try await followHistory(at: target, path) } catch {
                    // An absent host usually does not answer, and a cluster without signers refuses. Neither is news.
                    guard managed != nil, !(error is EnrollmentError), refusals.count < Limits.historyWarnings,
                        refusals.insert(target).inserted
                    else {
                        continue
                    }
                    node.log(.warning, "failed to ask a host for new roots and signers", metadata: ["host": target, "reason": "\(error)"])
                }
            }
            backoff = min(backoff * 2, Limits.historyRetry)
            pause = backoff
        }
    }

    /// One host of each group, so that many dead hosts do not crowd out the signers.
    private func historySources(isStarting: Bool) async -> [String] {
        let (members, grants) = (await knownHosts(), view.ca.signers(revocations, now: node.unixTime).map(\.grant))
        // A signer that is present has the same roots, and asks for itself. But both hosts may have been removed while they were down.
        guard isStarting || isSigner || grants.isEmpty || !members.addresses(ofAbsent: grants).isEmpty else { return [] }
        let hosts = (try? await admissions().hosts) ?? members
        let others = hosts.indispensable.filter { !$0.isPresent }.map(\.address)
        let isAlone = !members.contains { $0.isPresent && $0.actor != node.actor }
        let groups = [hosts.addresses(ofAbsent: grants).map(\.description), others.map(\.description), isAlone ? settings.bootstrap : []]
        var seen = Set(members.filter(\.isPresent).map(\.address.description))
        return groups.compactMap { $0.shuffled(using: node).first { seen.insert($0).inserted } }
    }

    /// Only adds roots and signers. The certificates are then due, and the old roots are retired when the host has synced.
    private func followHistory(at target: String, _ path: CertificatePath) async throws {
        let request = EnrollmentKind.history.request(
            JSONValue.members(("chain", .string(String(decoding: path.pem, as: UTF8.self)))).json())
        // The server may have a root that only its response introduces, so it is verified afterwards.
        let timeout = Limits.request(lifetime: view.ca.lifetime.seconds)
        let response = try await node.sendAnonymously(request, to: target, timeout: timeout)
        let content = try Self.content(of: response)
        let isRevoked = content["revoked"] == .boolean(true)
        let texts = (content["statements"]?.array ?? []).prefix(RotationProof.limit + ClusterCA.Limits.signers)
        let (known, revocations) = (view.ca, revocations)
        let (statements, trial) = try await node.runBlocking { [self] in
            let statements = texts.compactMap { try? CAStatement(bytes: $0.binary ?? [], using: crypto) }
            var trial = known
            trial.follow(statements, revocations, now: node.unixTime)
            if let reason = response.rejection(trial.roots) { throw CAError(reason) }
            return (statements, trial)
        }
        guard isRevoked || trial != known else { return }
        guard !revocations.bars(response.key, issuers: response.issuers) else {
            throw CAError("its certificate is revoked")
        }
        if isRevoked {
            let key = response.key
            let hosts = try await admissions().hosts
            if let member = hosts.first(where: { $0.keys.contains(key) }) {
                await node.noteRefusal(by: member.actor, from: member.address, key: key)
            }
            throw CAError("the certificate is revoked")
        }
        let vouchers = trial.learned.filter { !known.learned.contains($0) }.flatMap(\.signers)
        if !vouchers.isEmpty, await !areUnrevoked(vouchers, accordingTo: knownHosts().filter(\.isPresent)) {
            throw CAError("no member confirms the signer that announced its root")
        }
        try await change { [self] in try update { $0.follow(statements, self.revocations, now: node.unixTime) } }
        node.log(.notice, "learned of roots or signers that this host had missed", metadata: ["from": target])
    }
}
