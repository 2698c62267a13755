import PatinaAccess
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaRuntime
import PatinaStore

/// The admin commands that remove hosts.
extension AdminService {
    func perform(_ order: AdminHostCommand) async -> [AdminResponse] {
        if case .forget(let name, let prunes) = order { return await forget(name, prunes: prunes) }
        return await administering { node throws(StoreError) in
            let removals = try await node.clusterRecords(of: .removal).compactMap { HostRemoval($0) }
            guard var status = await node.snapshot(including: [.hosts, .register]) else { throw .closed }
            // Connections show only the intermediate CAs that are in use. A removed host may have advertised the key of any other.
            status.register.caKeys.formUnion(ca?.view.ca.grants.compactMap { $0.grant?.certificate.key } ?? [])
            guard case .remove(let request) = order else { return [.json(Self.list(removals, status.register)), .success] }
            let admissions = try await ca?.admissions()
            let admitted = admissions?.register.entries ?? []
            let plan: RemovalPlan
            do throws(RemovalPlan.Refusal) { plan = try RemovalPlan(request, status: status, removals: removals, admitted: admitted) } catch
            {
                return [.failure(error.text, code: error.code)]
            }
            // A member that was cut off may have removed all others. Those still list each other, and removing it ends its refusals.
            let overrules = request.isForced && status.hosts.count > 1 && plan.host?.isPresent == false
            if node.wasRemoved, !overrules, plan.host?.removal == nil { return [.hostWasRemoved] }
            let signer = signerRevocations(of: plan.host, admissions)
            if let objection = signer.objection, !request.isForced { return [.failure(objection, code: .badRequest)] }
            return [.json(try await remove(plan, request, status, signer: signer.changes)), .success]
        }
    }

    private func remove(
        _ plan: RemovalPlan, _ request: HostRemovalRequest, _ status: TelemetrySnapshot, signer: [ClusterRecordChange]
    ) async throws(StoreError) -> JSONValue {
        let known = RevocationList(try await backend.clusterRecords(of: .revocation))
        var changes = plan.revoked.filter { !known.contains($0) }.flatMap { Revocation(key: $0).records }.map(ClusterRecordChange.put)
        var wasSigner = false
        if let host = plan.host, host.removal == nil || !changes.isEmpty {
            wasSigner = !signer.isEmpty
            let removal = HostRemoval(
                actor: host.actor, name: host.name ?? "", scope: .permanent, keys: plan.revoked, author: backend.actor,
                authorName: status.hosts.first(where: \.isSelf)?.member.member.attributes.host ?? "",
                time: UInt64(clamping: unixMilliseconds()))
            changes += signer + HostRemoval.changes(recording: [removal], besides: try await backend.clusterRecords(of: .removal))
        }
        var change = await ClusterChange(confirming: nil, needing: .clusterRecords, at: backend, wait: .zero)
        if !changes.isEmpty {
            let (wait, locksOutSelf) = (Duration.seconds(request.wait), plan.revoked.contains(where: status.register.ownKeys.contains))
            let isRefused = locksOutSelf && status.register.usesMutualTLS
            change = try await ClusterChange.write(
                changes, at: backend, wait: isRefused ? .zero : wait, ignoring: plan.host.map { [$0.actor] } ?? [])
            if isRefused { await change.awaitRefusals(at: backend, wait: wait) }
        }
        let after = await backend.snapshot(including: .register) ?? status
        let lost = plan.host.flatMap { after.register.lostVersions[$0.actor] } ?? IntervalSet()
        let progress = after.progress.first { $0.actor == plan.host?.actor }
        var missing = progress?.needs ?? IntervalSet()
        for version in progress?.partials ?? [] { missing.insert(version) }
        let spared = plan.spared.map { each in
            JSONValue.members(("key", .string("\(each.key)")), ("used_by", .array(each.users.map { .string($0) })))
        }
        let advertisedNone = status.register.hosts.contains { $0.record.actor == plan.host?.actor && $0.advertisedKeys.isEmpty }
        let fields: [(String, JSONValue)] = [
            ("actor", .maybe(plan.host?.actor.description)), ("host", .maybe(plan.host?.name)),
            ("address", .maybe(plan.host?.address?.description)), ("already_removed", .boolean(plan.host?.removal != nil)),
            ("mutual_tls", .boolean(status.register.usesMutualTLS)), ("revoked", .keys(plan.revoked)), ("not_revoked", .array(spared)),
            ("keys_advertised", .boolean(!advertisedNone)), ("revoked_signer", .boolean(wasSigner)),
            ("lost_versions", .unsigned(lost.count)),
            ("missing_versions", .unsigned(missing.subtracting(lost).count)),
        ]
        return change.document(fields)
    }

    /// The changes that revoke the host's intermediate CA, if it is a signer, and why they need `--force`.
    private func signerRevocations(
        of host: RemovalPlan.Candidate?, _ admissions: CertificateService.Admissions?
    ) -> (changes: [ClusterRecordChange], objection: String?) {
        guard let ca, let admissions, let host, let address = host.address else { return ([], nil) }
        let removed = KnownHost(actor: host.actor, address: address, name: host.name, keys: host.keys, isPresent: host.isPresent)
        let grants = admissions.members.grants(of: removed, among: ca.view.ca.signers(ca.revocations, now: admissions.now).map(\.grant))
        return ca.revocations(of: grants, name: host.label, removing: host.actor, admissions)
    }

    /// The permanent removals, oldest first. Of several removals of one host, the earliest is listed, with the keys of all.
    private static func list(_ removals: [HostRemoval], _ register: HostRegister) -> JSONValue {
        let groups = Dictionary(grouping: removals.filter(\.isPermanent).sorted { $0.time < $1.time }, by: \.actor).values
        let hosts = groups.sorted { ($0[0].time, $0[0].actor) < ($1[0].time, $1[0].actor) }.map { group -> JSONValue in
            let first = group[0]
            return .members(
                ("host", first.name.isEmpty ? .null : .string(first.name)), ("actor", .string("\(first.actor)")),
                ("removed_at", .string(utcText(unixMilliseconds: Int64(clamping: first.time)))),
                ("by", .string(first.authorName.isEmpty ? "\(first.author)" : first.authorName)),
                ("revoked", .keys(Set(group.flatMap(\.keys)).sorted())),
                ("lost_versions", .unsigned(register.lostVersions[first.actor]?.count ?? 0)))
        }
        return .members(("hosts", .array(hosts)))
    }
}

extension Telemetry {
    var wasRemoved: Bool { availability.current.removal != nil }
}
