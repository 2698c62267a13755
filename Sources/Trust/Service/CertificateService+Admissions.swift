import PatinaHost
import PatinaProtocol
import PatinaStore

/// Reads the admission register, and maintains it if this host is a signer.
extension CertificateService {
    struct AdmissionState: Sendable {
        /// What this host has registered as a signer. Its file outlasts the database, and also serves a cluster that has no records.
        var own = AdmissionRegister()
        var saved = AdmissionRegister()
        /// The admitted keys at the latest update, so that a renewal need not read the register.
        var keys = Set<PublicKeyID>()
        /// The keys in the file when the process started.
        var initialKeys = Set<PublicKeyID>()
        var lastUpdate: Int = 0
        var error: String?
    }

    /// The register with everything that this host knows, and what it was made from.
    package struct Admissions: Sendable {
        let register: AdmissionRegister
        let recorded: [Admission]
        let members: [KnownHost]
        let now: Int

        /// A full register must not shut out a member.
        var keys: Set<PublicKeyID> { register.keys(at: now).union(members.flatMap(\.keys)) }
        var hosts: [KnownHost] { register.hosts(including: members, at: now) }
    }

    /// Blocks.
    func loadAdmissions() {
        do {
            let register = AdmissionRegister(bytes: try store.readAdmissions() ?? [])
            state.withLock { $0.admissions = .init(own: register, saved: register, initialKeys: Set(register.entries.flatMap(\.keys))) }
        } catch {
            node.log(
                .warning, "failed to read the admission register; rebuilding it",
                metadata: ["file": store.admissionsFile, "reason": "\(error)"])
        }
    }

    package func admissions() async throws(StoreError) -> Admissions {
        let recorded = try await node.clusterRecords(of: .admission).compactMap { Admission($0) }
        let removals = try await node.clusterRecords(of: .removal).compactMap { HostRemoval($0) }
        guard let status = await node.directory() else { throw .closed }
        let (members, now) = (knownHosts(status), node.unixTime)
        var register = state.withLock { $0.admissions.own }
        register.merge(recorded)
        for member in members { register.note(member, at: now) }
        // These include the hosts that were forgotten before the cluster had a register.
        for host in status.register.hosts where !host.isLeftBehind {
            let former = KnownHost(
                actor: host.record.actor, address: host.record.address, name: host.name, keys: host.keysInUse, isPresent: false,
                isEphemeral: host.isEphemeral)
            register.note(former, at: Int(host.metAt / 1_000))
        }
        register.prune(removed: Set(removals.filter(\.isPermanent).map(\.actor)), isRevoked: revocations.contains)
        return Admissions(register: register, recorded: recorded, members: members, now: now)
    }

    func isAdmitted(_ key: PublicKeyID) async throws(StoreError) -> Bool {
        if node.mutant == .membersRenewedOnly { return await knownHosts().contains { $0.keys.contains(key) } }
        if state.withLock({ $0.admissions.keys.contains(key) }) { return true }
        return try await admissions().keys.contains(key)
    }

    /// The register's file outlasts the database, so it also names the peers of a host that was restored and knows no member.
    func awaitedPeers() async throws(StoreError) -> [String] {
        let initialKeys = state.withLock { $0.admissions.initialKeys }
        let evidence = node.availability.evidence
        guard !initialKeys.isEmpty, evidence != .witness else { return [] }
        let current = try await admissions()
        let met = current.members.filter { $0.actor == node.actor || evidence == .peers && $0.isPresent }
        let (others, successors) = (initialKeys.subtracting(met.flatMap(\.keys)), Successors(met.map { ($0.address, $0.name) }))
        return current.register.entries.compactMap { entry -> String? in
            guard let member = entry.member, !entry.isEphemeral, entry.keys.contains(where: others.contains) else { return nil }
            if successors.replace(member.address, named: entry.name) { return nil }
            return "\(entry.label) with the actor ID \(member.actor)"
        }
    }

    private static let namedPeerLimit = 5

    /// The rest of a sentence about a signer that has not caught up.
    static func admitsNobody(awaiting peers: [String]) -> String {
        let names = peers.isEmpty ? "" : " (such as \(peers.prefix(namedPeerLimit).joined(separator: ", ")))"
        return "has not caught up with its cluster, so it admits no new host; if its peers\(names) are gone for good, run "
            + "`patina cluster remove` there for each, and take them out of its gossip.bootstrap, then restart the agent"
    }

    /// Blocks until the key is stored, because the signer may crash before the new host has met any member.
    func admit(_ key: PublicKeyID, name: String) throws {
        state.withLock { state in
            state.admissions.own.admit(key, name: name, at: node.unixTime)
            state.admissions.lastUpdate = 0
        }
        try saveAdmissions()
    }

    /// Blocks. The lock keeps an older register from replacing a newer one.
    private func saveAdmissions() throws {
        try files.withLock { _ in try store.saveAdmissions(state.withLock { $0.admissions.own }.bytes) }
    }

    /// Below this many permanent hosts, a new member is saved at once: a signer that loses its database may have no other to call.
    private static let fewHosts = 3

    func updateAdmissionsIfDue() async {
        let (now, before) = (node.unixTime, state.withLock { $0.admissions })
        guard isSigner else { return }
        if abs(now - before.lastUpdate) < Limits.survey {
            let isUrgent = before.error == nil && before.saved.permanentCount < Self.fewHosts
            guard isUrgent, before.saved.lacksAny(of: await knownHosts()) else { return }
        }
        state.withLock { $0.admissions.lastUpdate = now }
        var failure: String?
        do { try await updateAdmissions(from: before) } catch { failure = "\(error)" }
        state.withLock { [failure] in $0.admissions.error = failure }
        if let failure, failure != before.error, !Task.isCancelled {
            node.log(.warning, "failed to store the admission register; retrying", metadata: ["reason": failure])
        }
    }

    private func updateAdmissions(from before: AdmissionState) async throws {
        let current = try await admissions()
        let (register, keys, known) = (current.register, current.keys, Set(before.own.entries))
        state.withLock { state in
            let joinedMeanwhile = state.admissions.own == before.own ? [] : state.admissions.own.entries.filter { !known.contains($0) }
            (state.admissions.own, state.admissions.keys) = (register, keys)
            state.admissions.own.merge(joinedMeanwhile)
        }
        if register != before.saved {
            try await node.runBlocking { [self] in try saveAdmissions() }
            state.withLock { $0.admissions.saved = register }
        }
        // The register must not be the cluster's first record (see `announceOwnSigners`).
        let changes = register.changes(from: current.recorded)
        guard !changes.isEmpty, state.withLock({ $0.statements?.isEmpty == false }), await node.hasCaughtUp(),
            await node.allSupportClusterRecords()
        else { return }
        try await node.changeClusterRecords(changes)
        if changes.count == AdmissionRegister.Limits.changes { state.withLock { $0.admissions.lastUpdate = 0 } }
    }
}
