import PatinaHost
import PatinaJSON
import PatinaProtocol

/// The agent's half of `patina ca`. The command holds the root key, and the agent talks to the other hosts.
package enum CARequest: String, Sendable {
    case status = "Status"
    /// Fails while a member runs an older release.
    case check = "Check"
    /// Fetches the public key for which a host would get an intermediate CA.
    case signerKey = "SignerKey"
    /// Accepts a `CAStatement` and replicates it.
    case publish = "Publish"
    /// Announces a new root with this signer's key.
    case announce = "Announce"
    case progress = "Progress"
    case removeSigner = "RemoveSigner"
    /// Lists the admitted keys, and the retired roots that still count for them.
    case admitted = "Admitted"
    /// Replaces the `RotationExemption` statements of a root.
    case exempt = "Exempt"

    /// Whether a host that was removed refuses it.
    package var needsMember: Bool { self != .status && self != .progress }
}

extension CertificateService {
    /// The hosts that one `progress` request asks, and how many of them at once.
    private static let (pollLimit, pollWidth) = (128, 16)
    /// The most absent hosts that `status` lists.
    private static let absentHostLimit = 256
    private static let confirmationTimeout = Duration.seconds(3)

    package func answer(_ request: CARequest, _ arguments: JSONValue) async throws -> JSONValue {
        switch request {
        case .status:
            // `patina ca install` may have just updated them.
            if outdatedFiles(view) != nil { try await change { [self] in refresh() } }
            return try await status()
        case .check:
            try await node.requireClusterRecords()
            return try await status()
        case .signerKey: return try await signerKey(arguments)
        case .publish: return try await publish(CAStatement(bytes: arguments["statement"]?.binary ?? [], using: crypto))
        case .announce:
            guard let root = arguments["root"]?.certificates(using: crypto).first else { throw CAError("Announce needs a root") }
            // Every host trusts the oldest root.
            guard let own = ownSigners.last(where: { $0.signer.isValid(at: node.unixTime) }) ?? ownSigners.last else {
                throw CAError("this host is not a signer")
            }
            return try await publish(CAStatement(.newRoot(root, host: arguments["host"]?.string ?? ""), by: own.key))
        case .progress:
            guard let root = arguments["root"]?.keyID, let step = arguments["step"]?.string.flatMap(RotationProgress.Step.init) else {
                throw CAError("Progress needs a root and a step")
            }
            return await progress(of: root, step)
        case .removeSigner: return try await removeSigner(arguments["host"]?.string ?? "", isForced: arguments["force"] == .boolean(true))
        case .admitted:
            let keys = try await admissions().keys.sorted()
            let roots = view.ca.exemptRoots(for: nil, by: state.withLock { $0.statements } ?? [])
            return .members(("keys", .array(keys.map { .string("\($0)") })), ("roots", .array(roots.map { .string("\($0)") })))
        case .exempt:
            let statements = try (arguments["statements"]?.array ?? []).map { try CAStatement(bytes: $0.binary ?? [], using: crypto) }
            guard let root = arguments["root"]?.keyID, statements.allSatisfy({ $0.exemption != nil && $0.root == root }) else {
                throw CAError("Exempt needs a root and its exemptions")
            }
            return try await replaceExemptions(of: root, by: statements)
        }
    }

    private func status() async throws -> JSONValue {
        let hosts = await identifySigners()
        let register = try await admissions().register
        let (state, revocations, now) = (state.withLock { $0 }, revocations, node.unixTime)
        let ca = state.view.ca
        func number(_ number: Int?) -> JSONValue { number.map { .integer(Int64($0)) } ?? .null }
        func text(_ value: (some CustomStringConvertible)?) -> JSONValue { value.map { .string("\($0)") } ?? .null }
        let roots = ca.roots.filter(\.isCA).map { root in
            JSONValue.members(
                ("key", text(root.key)), ("generation", number(root.generation)), ("expires", number(root.end)),
                ("managed", .boolean(ca.manages(root))), ("revoked", .boolean(revocations.contains(root.key))),
                ("certificate", .string(root.text)))
        }
        let signers = ca.signers(revocations, now: now).map { signer in
            let host = hosts.holding(signer.grant).first
            let isProven = host?.provenSigners.contains(signer.grant.certificate.key) == true
            return JSONValue.members(
                ("host", .string(host?.name ?? signer.grant.host)), ("address", text(host?.address ?? signer.grant.address)),
                ("actor", text(host?.actor)), ("state", .string(host.map { $0.isPresent ? "alive" : "down" } ?? "gone")),
                ("key", text(signer.grant.certificate.key)), ("root", text(signer.root.key)), ("expires", number(signer.end)),
                ("host_key", text(isProven ? state.signerHostKeys[signer.grant.certificate.key] : signer.grant.hostKey)))
        }
        let absent = register.absent(from: hosts, at: now)
        let listed = absent.prefix(Self.absentHostLimit).map { entry in
            JSONValue.members(
                ("host", .string(entry.label)), ("actor", text(entry.member?.actor)), ("address", text(entry.member?.address)),
                ("keys", .array(entry.keys.map { text($0) })), ("ephemeral", .boolean(entry.isEphemeral)),
                ("expires", number(entry.expires)))
        }
        let certificates = state.view.certificates.map { certificate in
            let due = certificate.path.flatMap { RenewalSchedule.dueTime(of: $0, ca, revocations, now: now) }
            return JSONValue.members(
                ("setting", .string(certificate.role.setting)), ("file", .string(certificate.file)), ("key", text(certificate.leaf.key)),
                ("root", text(certificate.path?.root.key)), ("signer", text(certificate.path?.intermediates.first?.key)),
                ("expires", number(certificate.leaf.end)), ("renews", number(certificate.leaf.isMember ? due.map { max($0, now) } : nil)),
                ("error", text(state.schedules[certificate.role]?.error)))
        }
        let underWay = ca.rotation.flatMap { revocations.contains($0.certificate.key) ? nil : $0 }
        let rotation = underWay.map { JSONValue.members(("root", text($0.certificate.key)), ("host", .string($0.host))) }
        return .members(
            ("host", text(hosts.first { $0.actor == node.actor }?.label)), ("is_signer", .boolean(isSigner)),
            ("lifetime_secs", number(ca.lifetime.seconds)), ("roots", .array(roots)), ("signers", .array(signers)),
            ("certificates", .array(certificates)), ("renewals", number(state.renewals)), ("rotation", rotation ?? .null),
            ("completed", text(ca.completed)), ("retired", .array(ca.retired.map { text($0) })),
            ("problems", .array(symptoms.map { .string($0.text) })), ("outdated_files", text(outdatedFiles(state.view))),
            ("absent", .array(listed)), ("absent_count", number(absent.count)), ("clock_jump_secs", number(clockJump)))
    }

    // MARK: Signers

    private func signerKey(_ arguments: JSONValue) async throws -> JSONValue {
        let (hosts, name) = (await knownHosts(), arguments["host"]?.string)
        let named = hosts.filter { host in
            name.map { [host.name, "\(host.address)", host.address.host, "\(host.actor)"].contains($0) } ?? (host.actor == node.actor)
        }
        let (present, shown) = (named.filter(\.isPresent), name?.prefix(100) ?? "this host")
        guard var host = present.first else {
            throw CAError(named.isEmpty ? "there is no member '\(shown)': `patina status` lists them" : "\(shown) is down: start it first")
        }
        guard present.count == 1 else { throw CAError("several members are called '\(shown)': give the address or the actor ID") }
        // A member can advertise any key, so a signer has to show its own in the handshake.
        if let key = arguments["host_key"]?.keyID { host.keys = [key] }
        let answer: JSONValue
        do { answer = try await ask(.signerKey, .members(("root", arguments["root"] ?? .null)), of: host) } catch {
            throw CAError("cannot get a key from \(host.label): \(error)")
        }
        return .members(
            ("public_key", answer["public_key"] ?? .null), ("host", .string(host.label)), ("address", .string("\(host.address)")),
            ("host_key", host.keys.first.map { .string("\($0)") } ?? .null), ("sequence", .integer(Int64(view.ca.nextSequence))))
    }

    private func removeSigner(_ name: String, isForced: Bool) async throws -> JSONValue {
        let (hosts, all) = (await identifySigners(), view.ca.signers(revocations, now: node.unixTime).map(\.grant))
        let grants = all.filter { grant in
            let current = hosts.holding(grant).flatMap { [$0.label, "\($0.address)", $0.address.host, "\($0.actor)"] }
            return (current + [grant.host, "\(grant.address)", grant.address.host, "\(grant.certificate.key)"]).contains(name)
        }
        guard !grants.isEmpty else { throw CAError("'\(name.prefix(100))' is not a signer: `patina ca status` lists them") }
        guard Set(grants.map { hosts.holding($0).first?.address ?? $0.address }).count == 1 else {
            throw CAError("several signers are called '\(name)': give the key that `patina ca status` shows")
        }
        try await node.requireClusterRecords()
        let (changes, objection) = revocations(of: grants, name: name, removing: nil, try await admissions())
        if let objection, !isForced { throw CAError(objection) }
        let revoked = keys(revokedWith: grants)
        return try await node.commit(
            changes, wait: Self.confirmationTimeout,
            answering: [("host", .string(name)), ("revoked", .array(revoked.map { .string("\($0)") }))])
    }

    // MARK: Rotation

    private func publish(_ statement: CAStatement) async throws -> JSONValue {
        try await node.requireClusterRecords()
        // The statement takes effect here first. From then on this host confirms no step of a rotation that it contradicts.
        try await change { [self] in
            try update { ca in
                if case .completion = statement.content, ca.completed != statement.root, ca.leadingRoot?.key != statement.root {
                    throw CAError("a later rotation has taken over")
                }
                guard statement.isAuthentic, ca.accept(statement, revocations, now: node.unixTime) else {
                    throw CAError("the agent does not trust the key that signed the change, or has too many roots or signers")
                }
            }
        }
        let retired = view.ca.retired
        let obsolete = (state.withLock { $0.statements } ?? []).filter { retired.contains($0.root) }
        var changes: [ClusterRecordChange] = [.put(statement.record)] + obsolete.map { .delete(.ca, key: $0.record.key) }
        if let proof = RotationProof(statement, roots: view.ca.roots) {
            changes += proof.changes(besides: try await node.clusterRecords(of: .rotationProof))
        }
        let wait = statement.grant == nil ? .zero : Self.confirmationTimeout
        return try await node.commit(changes, wait: wait, answering: [])
    }

    private func replaceExemptions(of root: PublicKeyID, by statements: [CAStatement]) async throws -> JSONValue {
        let records = statements.map(\.record)
        let earlier = (state.withLock { $0.statements } ?? []).filter { $0.exemption != nil && $0.root == root }.map(\.record.key)
        let deletions = earlier.filter { key in !records.contains { $0.key == key } }.map { ClusterRecordChange.delete(.ca, key: $0) }
        return try await node.commit(deletions + records.map { .put($0) }, wait: .zero, answering: [])
    }

    /// Asks the hosts that have not completed the step, and lists those that it still waits for.
    private func progress(of root: PublicKeyID, _ step: RotationProgress.Step) async -> JSONValue {
        let known = state.withLock { $0.progress }.flatMap { $0.root == root && $0.step == step ? $0 : nil }
        var progress = known ?? RotationProgress(root: root, step: step)
        let members = await knownHosts()
        var rest = progress.waiting(among: members).map(\.host).filter(\.isPresent).shuffled(using: node).prefix(Self.pollLimit)
        while !rest.isEmpty {
            for (actor, answer) in await ask(.report, .null, ofEach: Array(rest.prefix(Self.pollWidth))) {
                switch answer.map({ RotationReport($0) }) {
                case .success(let report?): progress.record(report, of: actor, among: members)
                case .success(nil): progress.record(failure: "its response is invalid", of: actor)
                case .failure(let error): progress.record(failure: error.description, of: actor)
                }
            }
            rest = rest.dropFirst(Self.pollWidth)
        }
        // A host may have joined meanwhile.
        let hosts = await knownHosts()
        progress.forget(allBut: hosts)
        state.withLock { [progress] in $0.progress = progress }
        let waiting = progress.waiting(among: hosts).sorted { $0.host.label < $1.host.label }
        return .members(
            ("affects_api", .boolean(progress.affectsAPI)),
            ("waiting", .array(waiting.map { .members(("host", .string($0.host.label)), ("reason", .string($0.reason))) })))
    }
}
