import PatinaHost
import PatinaJSON
import PatinaProtocol

/// Answers enrollment requests, and sends them.
extension CertificateService {
    func serve(_ kind: EnrollmentKind, with handler: @escaping EnrollmentKind.Handler) { state.withLock { $0.handlers[kind] = handler } }

    func answer(_ request: [UInt8], from remote: Address, client: ClientStanding) async -> [UInt8] {
        let (kind, body) = (request.first.flatMap(EnrollmentKind.init(rawValue:)), Array(request.dropFirst()))
        if let kind, let handler = state.withLock({ $0.handlers[kind] }) { return await handler(body, remote) }
        do {
            guard let kind, let content = try? JSONValue(json: body) else { throw CAError("it does not know this request") }
            guard node.availability.removal == nil else {
                return JSONValue.members(("error", .string("it was removed from the cluster")), ("server_removed", .boolean(true))).json()
            }
            var refusal: String?
            switch client {
            case .member: break
            case .expired: refusal = "the client's certificate has expired"
            case .revoked: throw CAError("the client's certificate is revoked")
            case .rejected(let reason): refusal = "it rejects the client's certificate: \(reason)"
            // Without mutual TLS, members present no certificate.
            case .anonymous: if settings.isMutual { refusal = "the request needs a member's certificate" }
            }
            // A host that was away for long has no valid certificate. These two requests check the chain that they carry instead.
            if let refusal, kind != .renew, kind != .history { throw CAError(refusal) }
            return try await perform(kind, content, from: remote).json()
        } catch {
            return JSONValue.members(("error", .string("\(error)"))).json()
        }
    }

    /// Sends a request to a member, or carries it out if that is this host.
    ///
    /// - Parameter keys: if not empty, the server must have one of them.
    func ask(_ kind: EnrollmentKind, _ content: JSONValue, at address: Address?, keys: [PublicKeyID] = []) async throws -> JSONValue {
        guard let address else { return try await perform(kind, content, from: nil) }
        let timeout = Limits.request(lifetime: view.ca.lifetime.seconds)
        let response = try await node.send(kind.request(content.json()), to: address, timeout: timeout)
        guard keys.isEmpty || keys.contains(response.key) else { throw CAError("another host answers at \(address)") }
        return try Self.content(of: response)
    }

    static func content(of response: PeerResponse) throws(CAError) -> JSONValue {
        guard let answer = try? JSONValue(json: response.bytes) else { throw CAError("its response is invalid") }
        if let error = answer["error"]?.string { throw CAError(String(error.prefix(500))) }
        return answer
    }

    func ask(_ kind: EnrollmentKind, _ content: JSONValue, of host: KnownHost) async throws -> JSONValue {
        guard !host.keys.isEmpty else { throw CAError("it has not announced its key; it needs Patina 0.4.0 or later") }
        return try await ask(kind, content, at: host.actor == node.actor ? nil : host.address, keys: host.keys)
    }

    /// Asks all of the hosts at once.
    func ask(
        _ kind: EnrollmentKind, _ content: JSONValue, ofEach hosts: [KnownHost]
    ) async -> [(actor: ActorID, answer: Result<JSONValue, CAError>)] {
        await withTaskGroup(of: (ActorID, Result<JSONValue, CAError>).self) { group in
            for host in hosts {
                group.addTask { [self] in
                    // Swift 6.3 with -O zeroes the elements of a returned tuple that precede an `await`, so the tuple is built last.
                    let answer: Result<JSONValue, CAError>
                    do { answer = .success(try await ask(kind, content, of: host)) } catch { answer = .failure(CAError("\(error)")) }
                    return (host.actor, answer)
                }
            }
            var all: [(actor: ActorID, answer: Result<JSONValue, CAError>)] = []
            for await (actor, answer) in group { all.append((actor, answer)) }
            return all
        }
    }

    private func perform(_ kind: EnrollmentKind, _ content: JSONValue, from remote: Address?) async throws -> JSONValue {
        switch kind {
        case .join: throw CAError("it does not accept join requests")
        case .report: return report(among: await knownHosts()).json
        case .history: return try await history(for: content["chain"]?.certificates(using: crypto) ?? [])
        case .signerProof: return try await proof(ofSigner: content["signer"]?.keyID)
        case .introduce: return try await acceptIntroduction(content)
        case .revoked:
            return .members(("revoked", .boolean((content["keys"]?.array ?? []).compactMap(\.keyID).contains(where: revocations.contains))))
        case .renew:
            let path = try await renewablePath(content["chain"]?.certificates(using: crypto) ?? [])
            // Otherwise a certificate that was made with a stolen CA key could outlast a rotation without any command showing it.
            if remote != nil, try await !isAdmitted(path.leaf.key) {
                throw CAError("the key is not admitted, or its host was away for too long: run `patina init join` with a new token")
            }
            return try await node.runBlocking { [self] in .members(("chain", .string(String(decoding: try renew(path), as: UTF8.self)))) }
        case .signerKey:
            guard let root = content["root"]?.keyID, view.ca.root(root) != nil else { throw CAError("it does not trust that root") }
            return try await node.runBlocking { [self] in .members(("public_key", try JSONValue(binary: signerKey(root: root)))) }
        }
    }

    // MARK: Issuing

    /// Issues a member certificate to a host that joins, and returns it with its intermediate CA as PEM.
    ///
    /// - Throws: `ChainRejection` if the CA cannot issue a valid certificate for these names.
    func issue(publicKey: [UInt8], hosts: [String]) async throws -> [UInt8] {
        guard let key = crypto.id(ofPublicKey: publicKey) else { throw CAError("the public key is invalid") }
        guard !revocations.contains(key) else { throw CAError("the key is revoked") }
        state.withLock { $0.lastJoin = node.unixTime }
        return try await node.runBlocking { [self] in
            let chain = try issue(hasNewNames: true) { own, now, end in
                try own.key.issueMember(for: publicKey, hosts: hosts, now: now, end: end)
            }
            try admit(key, name: hosts.first ?? "")
            return chain
        }
    }

    private func renew(_ path: CertificatePath) throws -> [UInt8] {
        try issue(hasNewNames: false) { own, now, end in
            guard path.canMove(to: own.signer.root, at: now) else { throw CAError("the signer has no intermediate CA of the new root yet") }
            return try own.key.renew(path.leaf, now: now, end: end)
        }
    }

    /// Returns the new chain only if peers will accept it.
    private func issue(hasNewNames: Bool, _ make: (OwnSigner, _ now: Int, _ end: Int) throws -> DERCertificate) throws -> [UInt8] {
        guard let own = ownSigners.first else { throw CAError("the host is not a signer") }
        let (now, ca) = (node.unixTime, view.ca)
        let chain = [try make(own, now, min(now + ca.lifetime.seconds, own.signer.end)), own.key.certificate]
        if let rejection = crypto.rejection(of: chain, roots: ca.roots, hasNewNames: hasNewNames) { throw rejection }
        if let problem = crypto.dateProblem(of: chain, roots: ca.roots, now: now) {
            throw CAError("peers would reject the new certificate, because \(problem)")
        }
        return chain.flatMap(\.pem)
    }

    /// Makes the key if it does not exist. It is of no use until a root has signed it.
    private func signerKey(root: PublicKeyID) throws -> [UInt8] {
        try files.withLock { _ in
            if let known = try store.signerKey(root: root).flatMap({ try? crypto.publicKey(of: $0) }),
                crypto.id(ofPublicKey: known).map(revocations.contains) == false
            {
                return known
            }
            let key = try crypto.makeKey()
            try store.saveSignerKey(key.pem, root: root)
            return key.publicKey
        }
    }

    private func report(among hosts: [KnownHost]) -> RotationReport {
        let state = state.withLock { $0 }
        let (ca, paths) = (state.view.ca, state.view.certificates.compactMap(\.path))
        let used = paths.filter { ca.manages($0.root) }
        let foreign = used.allSatisfy { ca.renews($0) } ? nil : "its certificate is from another intermediate CA, so replace it manually"
        let apiRoots = [state.view.apiRoot].compactMap(\.self).filter { $0 != ca.leadingRoot?.key }
        let outdatedAPI =
            "replace its api.tls.cert_file with one from `patina tls server generate` and the new root, which `patina ca rotate "
            + "--prepare` prints"
        let manualWork = foreign ?? (apiRoots.isEmpty ? state.surveys.confirmed.first : outdatedAPI)
        let isEarly = ca.leadingRoot?.isValid(at: node.unixTime) == false
        let clock = isEarly ? "that root is not valid by its clock, so correct the clocks and run `patina ca rotate` again" : nil
        let failure = state.error ?? HostCertificate.Role.allCases.compactMap { state.schedules[$0]?.error }.first
        let down = hosts.indispensable.filter { !$0.isPresent }.prefix(RotationReport.downLimit)
        return RotationReport(
            leading: isEarly ? nil : ca.leadingRoot?.key, completed: ca.completed,
            dependencies: used.map(\.root.key) + ownSigners.prefix(1).map(\.signer.root.key) + apiRoots,
            awaitsJoiner: (1...Limits.joinGrace).contains(state.joinersStartBy - node.unixTime), servesAPI: state.view.servesAPI,
            problem: clock ?? failure ?? manualWork, down: down.map { .init(actor: "\($0.actor)", label: $0.label) })
    }

    // MARK: Renewing

    private func dueCertificate(_ role: HostCertificate.Role, now: Int) -> (HostCertificate, CertificatePath)? {
        let view = view
        guard let certificate = view.certificates.first(where: { $0.role == role }), let path = certificate.path,
            let due = RenewalSchedule.dueTime(of: path, view.ca, revocations, now: now), due <= now, path.leaf.isMember
        else { return nil }
        return (certificate, path)
    }

    func renewIfDue(_ role: HostCertificate.Role) async {
        let (now, lifetime) = (node.unixTime, view.ca.lifetime.seconds)
        guard let (certificate, path) = dueCertificate(role, now: now) else { return state.withLock { $0.schedules[role] = nil } }
        let hosts = await knownHosts()
        let isTime = state.withLock {
            $0.schedules[role, default: RenewalSchedule()]
                .isTime(now: now, members: hosts.count, lifetime: lifetime, random: node.randomNumber(in: 0...Int.max))
        }
        guard isTime else { return }
        var errors: [String] = []
        // The register has the addresses of the signers that this host has forgotten.
        let admitted = (try? await admissions().hosts) ?? hosts
        for (name, address) in issuers(for: path, among: admitted, now: now) {
            do {
                let answer = try await ask(.renew, .members(("chain", .string(String(decoding: path.pem, as: UTF8.self)))), at: address)
                try await change { [self] in try adopt(answer["chain"]?.certificates(using: crypto) ?? [], replacing: certificate, path) }
                guard dueCertificate(role, now: node.unixTime) == nil else {
                    throw CAError("its certificate is due already; compare the clocks, and the signers that both hosts know")
                }
                return state.withLock { $0.schedules[role] = nil }
            } catch {
                if let name { errors.append("\(name): \(error)") }
            }
        }
        guard !Task.isCancelled else { return }
        let reason = errors.isEmpty ? "there is no signer" : errors.joined(separator: "; ")
        let isFirst = state.withLock { state in
            defer {
                state.schedules[role]?.failed(reason, now: node.unixTime, lifetime: lifetime, random: node.randomNumber(in: 0...Int.max))
            }
            return state.schedules[role]?.error == nil
        }
        if isFirst { node.log(.warning, "failed to renew a certificate; retrying", metadata: ["key": role.setting, "reason": reason]) }
    }

    /// The hosts to ask, in order. This host has no address, and a member that is not known to be a signer has no name.
    private func issuers(for path: CertificatePath, among hosts: [KnownHost], now: Int) -> [(name: String?, address: Address?)] {
        let own = ownSigners.map(\.signer)
        let others = view.ca.signers(revocations, now: now).filter { path.canMove(to: $0.root, at: now) && !own.contains($0) }
        var all: [(name: String?, address: Address?)] = own.isEmpty ? [] : [("this host", nil)]
        for (signer, address) in locate(others, among: hosts).prefix(RenewalSchedule.Limits.signers) {
            all.append((signer.grant.host, address))
        }
        // A host with an expired certificate cannot sync, so it has not heard of the signers that were added since.
        guard !path.leaf.isValid(at: now) else { return all }
        let rest = hosts.filter { host in host.actor != node.actor && !host.isEphemeral && !all.contains { $0.address == host.address } }
        for host in rest.shuffled(using: node).prefix(RenewalSchedule.Limits.signers) { all.append((nil, host.address)) }
        return all
    }

    private func adopt(_ chain: [DERCertificate], replacing certificate: HostCertificate, _ old: CertificatePath) throws {
        let new = try view.ca.renewable(chain, revocations)
        guard new.leaf.key == old.leaf.key, new.leaf.names == old.leaf.names, old.canMove(to: new.root, at: node.unixTime) else {
            throw CAError("its certificate does not match the request")
        }
        guard ([new.leaf] + new.intermediates).allSatisfy({ $0.isValid(at: node.unixTime) }) else {
            throw CAError("its certificate is not valid now; compare the clocks")
        }
        try update { _ in try store.save(new, replacing: certificate) }
        state.withLock { $0.renewals += 1 }
        node.log(.info, "renewed a certificate", metadata: ["key": certificate.role.setting, "seconds": "\(new.leaf.lifetime)"])
    }
}

extension CertificatePath {
    /// Whether a renewal may come from this root. It never goes back to an earlier one, unless its own is not valid yet.
    func canMove(to other: DERCertificate, at now: Int) -> Bool { other.rank >= root.rank || now < root.start }
}

extension ClusterCA {
    /// Throws unless a chain is one that signers may renew. It may have expired.
    ///
    /// - Parameter retired: the retired roots that still count for this key (see `RotationExemption`).
    func renewable(
        _ chain: [DERCertificate], _ revocations: RevocationList, retired: [DERCertificate] = []
    ) throws(CAError) -> CertificatePath {
        let roots = roots + retired
        let found = CertificatePath(chain, roots: roots)
        let presented = found.map { [$0.leaf] + $0.intermediates } ?? Array(chain.prefix(CertificatePath.lengthLimit))
        let rejection = chain.first?.crypto.rejection(of: presented, roots: roots, hasNewNames: false)
        if let rejection, found != nil || rejection.violatesConstraint {
            throw CAError("peers reject the certificate, because \(rejection)")
        }
        guard let path = found, renews(path, retired: retired) else { throw CAError("the certificate is not from the cluster's CA") }
        guard path.leaf.isMember else { throw CAError("the certificate is not a member certificate") }
        guard !revocations.bars(path.leaf.key, issuers: path.issuers) else { throw CAError("the certificate is revoked") }
        return path
    }
}
