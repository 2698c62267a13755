import PatinaHost
import PatinaProtocol

/// The records that `patina cluster remove` writes: the removal, and the revocations of the host's keys and intermediate CAs.
package struct RemovalDecision {
    package let plan: RemovalPlan
    /// Empty if everything is recorded already.
    package private(set) var changes: [ClusterRecordChange]
    package private(set) var revokesSigner = false

    /// `ca` and `admissions` are nil if gossip has no CA.
    package init(
        _ request: RemovalPlan.Request, cluster: RemovalPlan.Cluster, ca: CertificateService?, admissions: CertificateService.Admissions?,
        on machine: any TrustEnvironment
    ) throws(RemovalPlan.Refusal) {
        var cluster = cluster
        // Connections show only the intermediate CAs that are in use. A removed host may have advertised the key of any other.
        cluster.directory.register.caKeys.formUnion(ca?.view.ca.grants.compactMap { $0.grant?.certificate.key } ?? [])
        let plan = try RemovalPlan(request, cluster: cluster, admitted: admissions?.register.entries ?? [])
        // A member that was cut off may have removed all others. Those still list each other, and removing it ends its refusals.
        let overrules = request.isForced && cluster.directory.hosts.count > 1 && plan.host?.isPresent == false
        if cluster.wasRemoved, !overrules, plan.host?.removal == nil { throw RemovalPlan.Refusal(text: CAError.hostWasRemoved.description) }
        let signer = Self.signerRevocations(of: plan.host, ca, admissions)
        if let objection = signer.objection, !request.isForced { throw RemovalPlan.Refusal(text: objection) }
        let keys = plan.revoked.filter { !cluster.revocations.contains($0) }
        self.plan = plan
        changes = keys.flatMap { Revocation(key: $0).records(using: machine.crypto) }.map(ClusterRecordChange.put)
        guard let host = plan.host, host.removal == nil || !changes.isEmpty else { return }
        revokesSigner = !signer.changes.isEmpty
        let authorName = cluster.directory.hosts.first(where: \.isSelf)?.member.member.attributes.host ?? ""
        let removals = ([host.actor] + plan.predecessors).map { actor in
            HostRemoval(
                actor: actor, name: host.name ?? "", scope: .permanent, keys: plan.revoked, author: cluster.actor, authorName: authorName,
                time: UInt64(clamping: machine.wall))
        }
        changes += signer.changes + HostRemoval.changes(recording: removals, besides: cluster.removals)
    }

    /// The changes that revoke the host's intermediate CA, if it is a signer, and why they need `--force`.
    private static func signerRevocations(
        of host: RemovalPlan.Candidate?, _ ca: CertificateService?, _ admissions: CertificateService.Admissions?
    ) -> (changes: [ClusterRecordChange], objection: String?) {
        guard let ca, let admissions, let host, let address = host.address else { return ([], nil) }
        var removed = KnownHost(actor: host.actor, address: address, name: host.name, keys: host.keys, isPresent: host.isPresent)
        removed.provenSigners = admissions.members.first { $0.actor == host.actor }?.provenSigners ?? []
        let grants = admissions.members.grants(of: removed, among: ca.view.ca.signers(ca.revocations, now: admissions.now).map(\.grant))
        return ca.revocations(of: grants, name: host.label, removing: host.actor, admissions)
    }
}
