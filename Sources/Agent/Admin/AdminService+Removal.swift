import PatinaAccess
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaTrust

/// The admin commands that remove hosts.
extension AdminService {
    func perform(_ order: AdminHostCommand) async -> [AdminResponse] {
        if case .forget(let name, let prunes) = order { return await forget(name, prunes: prunes) }
        return await administering { node throws(StoreError) in
            let removals = try await node.clusterRecords(of: .removal)
            guard let status = await node.snapshot(including: [.hosts, .register]) else { throw .closed }
            guard case .remove(let request) = order else {
                return [.json(Self.list(removals.compactMap { HostRemoval($0) }, status.register)), .success]
            }
            let admissions = try await ca?.admissions()
            let revocations = RevocationList(try await node.clusterRecords(of: .revocation))
            let cluster = RemovalPlan.Cluster(
                actor: status.actor, directory: HostDirectory(hosts: status.hosts, register: status.register),
                writers: status.progress.map(\.actor), removals: removals, revocations: revocations, wasRemoved: node.wasRemoved)
            let target = RemovalPlan.Request(
                name: request.name, actor: AdminArguments.uuid(request.name), isForced: request.isForced, keys: request.keys)
            let decision: RemovalDecision
            do throws(RemovalPlan.Refusal) {
                decision = try RemovalDecision(target, cluster: cluster, ca: ca, admissions: admissions, on: LocalMachine())
            } catch {
                return [.failure(error.text, code: error.code)]
            }
            return [.json(try await remove(decision, request, status)), .success]
        }
    }

    private func remove(
        _ decision: RemovalDecision, _ request: HostRemovalRequest, _ status: TelemetrySnapshot
    ) async throws(StoreError) -> JSONValue {
        let (plan, changes) = (decision.plan, decision.changes)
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
            ("keys_advertised", .boolean(!advertisedNone)), ("revoked_signer", .boolean(decision.revokesSigner)),
            ("lost_versions", .unsigned(lost.count)), ("namesakes", .array(plan.namesakes.map { .string("\($0)") })),
            ("missing_versions", .unsigned(missing.subtracting(lost).count)),
        ]
        return change.document(fields)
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
