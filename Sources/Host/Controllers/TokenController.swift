import PatinaProtocol

/// Whatever authenticates clients by the cluster's tokens. Its methods may block.
package protocol TokenSink: Sendable {
    /// Replaces the cluster's tokens.
    ///
    /// - Returns: a summary of the changes; nil if there are none.
    func take(_ records: [ClusterRecord]) -> String?

    func take(_ state: TokenState)
}

/// How far a host can vouch for the cluster's tokens that it has.
package enum TokenState: Comparable, Sendable {
    /// It may have missed a revocation, so requests with such tokens wait.
    case delayed
    /// It may still lack tokens that its cluster has, so an unknown token is not yet an invalid one.
    case incomplete
    case complete
}

/// Keeps a `TokenSink` up to date with the cluster's records, and tells it how far they can be trusted.
package final class TokenController: Controller {
    private struct Facts: Equatable, Sendable {
        var records: [ClusterRecord]
        var state: TokenState
    }

    /// The most revocations that are in force before they are stored.
    private static let arrivedLimit = 1_024

    private let sink: any TokenSink
    /// Revocations and rotations that have arrived. They take effect at once, because a long write may keep the store from merging them.
    private var arrived: [ClusterRecord] = []
    private let loaded: @Sendable () -> Void
    private var given: Facts?
    private var isGiving = false

    /// - Parameter loaded: called each time that the sink has taken the current records.
    package init(_ sink: any TokenSink, loaded: @escaping @Sendable () -> Void = {}) { (self.sink, self.loaded) = (sink, loaded) }

    package func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .review, .viewChanged, .timer: update(in: context)
        case .notified(.recordsArrived(let chunk)):
            let endings = DenialRecords.records(in: chunk).filter { $0.kind == .token && !$0.key.hasPrefix("secret/") }
            arrived = (arrived + endings).suffix(Self.arrivedLimit)
            update(in: context)
        default: break
        }
    }

    /// The host learns of records before its node learns of their version, so it has them all when it is current.
    private func update(in context: any ControllerContext) {
        let (view, stored) = (context.view, context.records(of: .token))
        arrived.removeAll(where: stored.contains)
        // The new secret of a rotation is still waiting for the store.
        let isMerging = !arrived.isEmpty && context.node.status.pendingChunks > 0
        if isMerging { context.wake(self, at: context.now + .seconds(1)) }
        let isComplete = view.mayServeCatalog && (view.mayRepairCatalog || view.phase == .removed) && !isMerging
        let isDelayed = view.delaysWrites(toBuiltInTables: false) && view.catalogPhase == nil
        let state: TokenState = isDelayed ? .delayed : isComplete ? .complete : .incomplete
        var facts = Facts(records: stored + arrived, state: state)
        if context.settings.mutant == .revocationsIgnored { facts.records.removeAll { $0.key.hasPrefix("revoked/") } }
        guard !isGiving, facts != given else { return }
        let (isFirst, previous) = (given == nil, given?.state ?? .complete)
        (isGiving, given) = (true, facts)
        context.runBlocking { [sink, loaded, facts] () -> String? in
            if facts.state < previous { sink.take(facts.state) }
            let changes = sink.take(facts.records)
            sink.take(facts.state)
            loaded()
            return changes
        } then: { [self] changes, context in
            if let changes, !isFirst { context.log(.notice, changes) }
            isGiving = false
            update(in: context)
        }
    }
}
