import PatinaProtocol

/// Whatever authenticates clients by the cluster's tokens. Its methods may block.
package protocol TokenSink: Sendable {
    /// Replaces the cluster's tokens.
    ///
    /// - Returns: a summary of the changes; nil if there are none.
    func take(_ records: [ClusterRecord]) -> String?

    /// While the host may still lack tokens that its cluster has, an unknown token is not yet an invalid one.
    func setComplete(_ isComplete: Bool)
}

/// Keeps a `TokenSink` up to date with the cluster's records, and tells it whether they are complete.
package final class TokenController: Controller {
    private struct Facts: Equatable, Sendable {
        var records: [ClusterRecord]
        var isComplete: Bool
    }

    private let sink: any TokenSink
    private let loaded: @Sendable () -> Void
    private var given: Facts?
    private var isGiving = false

    /// - Parameter loaded: called each time that the sink has taken the current records.
    package init(_ sink: any TokenSink, loaded: @escaping @Sendable () -> Void = {}) { (self.sink, self.loaded) = (sink, loaded) }

    package func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .review, .readinessChanged: update(in: context)
        default: break
        }
    }

    /// The host learns of records before its node learns of their version, so it has them all when it is current.
    private func update(in context: any ControllerContext) {
        var facts = Facts(records: context.records(of: .token), isComplete: context.readiness.hasSynced && context.readiness.isCurrent)
        if context.settings.mutant == .revocationsIgnored { facts.records.removeAll { $0.key.hasPrefix("revoked/") } }
        guard !isGiving, facts != given else { return }
        let isFirst = given == nil
        (isGiving, given) = (true, facts)
        context.runBlocking { [sink, loaded, facts] () -> String? in
            if !facts.isComplete { sink.setComplete(false) }
            let changes = sink.take(facts.records)
            sink.setComplete(facts.isComplete)
            loaded()
            return changes
        } then: { [self] changes, context in
            if let changes, !isFirst { context.log(.notice, changes) }
            isGiving = false
            update(in: context)
        }
    }
}
