import PatinaProtocol
import PatinaStore

/// Gives a `DenialKeeper` the cluster identity and the reports of this host's removal, and decides when the denials that the database has
/// lost are written again.
final class DenialController: Controller {
    /// The pause after a write that has failed.
    private static let retryPause = Duration.seconds(5)

    private(set) var reports: RemovalReports
    private let keeper: DenialKeeper
    private let chain: () -> [PublicKeyID]
    private var given: DenialKeeper.Facts?
    private var isWriting = false
    private var retryAt = Instant(nanoseconds: .min)

    init(_ keeper: DenialKeeper, chain: @escaping () -> [PublicKeyID]) {
        (self.keeper, self.chain, reports) = (keeper, chain, keeper.initial.reports)
    }

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started, .review, .viewChanged, .notified(.clusterIdentityChanged): break
        case .notified(.removal(.removedFromCluster(let removal))): reports.notice = removal
        default: return
        }
        update(in: context)
    }

    /// Only a known member is believed, because another cluster may have the same CA.
    ///
    /// - Parameter member: the holder of the key according to the admission register, which also has hosts that this one never met.
    func peerAnswered(_ member: ActorID?, from address: Address, key: PublicKeyID, isRefusal: Bool, in context: any ControllerContext) {
        guard isRefusal || !reports.refusals.isEmpty else { return }
        let before = reports
        let holders = context.knownHosts.sortedHosts.filter { !$0.isLeftBehind && $0.keysInUse.contains(key) }
        // Hosts may share a key, and a host with a new database has had several actor IDs.
        func rank(_ host: RememberedHost) -> (Int, Int64) { (host.record.address == address ? 1 : 0, host.metAt) }
        let unmet = member.flatMap { context.knownHosts.hosts[$0]?.isLeftBehind == true ? nil : $0 }
        let actor = holders.max { rank($0) < rank($1) }?.record.actor ?? unmet
        if !isRefusal {
            reports.accepted(by: actor, key: key)
        } else if let actor {
            reports.add(.init(actor: actor, address: address, key: key, chain: chain()))
        }
        if reports != before { context.announce(.review) }
    }

    func symptoms(in context: any ControllerContext) -> [Symptom] {
        guard let failure = keeper.status.failure else { return [] }
        let text =
            "cannot save the denial file (\(failure)), so this host would forget recent revocations if its database were restored; "
            + "check the free space and the permissions"
        return [Symptom(.other, text, about: "denial file")]
    }

    private func update(in context: any ControllerContext) {
        if !reports.isEmpty {
            let removals = context.records(of: .removal).compactMap { HostRemoval($0) }
            reports.review(chain: chain(), removals: removals, own: context.node.configuration.actor)
        }
        let facts = DenialKeeper.Facts(
            keys: context.node.configuration.attributes.keyIDs, identity: context.node.clusterIdentity, reports: reports)
        let (status, isDue) = (keeper.status, context.now >= retryAt)
        // Until the node has caught up, its peers probably have the missing records.
        let reinstates = isDue && !status.missing.isEmpty && context.view.mayRepair
        guard !isWriting, facts != given || reinstates || (isDue && status.failure != nil) else { return }
        isWriting = true
        context.write(.urgent) { [keeper] (store, versions) throws(StoreError) -> Bool in
            keeper.take(facts)
            if reinstates { versions.chunks = try keeper.reinstate(in: store) }
            return !versions.chunks.isEmpty
        } then: { [self] result, context in
            isWriting = false
            // The next review tries again.
            guard case .success(let hasWritten) = result else { return }
            given = facts
            if hasWritten {
                context.log(.notice, "wrote revocations from the denial file back into the database, which lacked them")
            } else if reinstates || keeper.status.failure != nil {
                retryAt = context.now + Self.retryPause
            }
            update(in: context)
        }
    }
}
