import PatinaIO
import PatinaProtocol

/// The first step of a graceful stop.
extension NodeDriver {
    struct HandoverEnd: Sendable {
        var warning: String?
    }

    /// Completes `handedOver` once a permanent member has everything that this node has, or waiting longer would not help.
    func handOver(timeout: Duration) {
        loop.preconditionCurrent()
        guard let host = running?.host else { return handedOver.complete(HandoverEnd()) }
        send(.handOver(timeout: timeout, hasUnlistedHosts: host.hasUnlistedHosts))
    }

    func handoverEnded(_ outcome: HandoverOutcome) {
        // A node that runs on its own has no peer to lose its writes to.
        let hasPeers = expectsOthers || members.count > 1 || running?.host.hasUnlistedHosts == true
        guard let actor, hasPeers, let warning = outcome.warning else { return handedOver.complete(HandoverEnd()) }
        var metadata = ["actor": "\(actor)", "versions": outcome.listedVersions(of: actor)]
        let others = outcome.unconfirmed.versionCount - (outcome.unconfirmed[actor]?.count ?? 0)
        if others > 0 { metadata["written_by_others"] = "\(others)" }
        logger.warning("\(warning)", metadata: metadata)
        handedOver.complete(HandoverEnd(warning: warning))
    }
}

extension HandoverOutcome {
    /// The maximum number of version ranges in the log.
    private static let listedRanges = 16

    /// Nil if everything was handed over.
    var warning: String? {
        let cause: String
        switch reason {
        case .complete: return nil
        case .noPeer: cause = "no peer is reachable that is permanent and keeps running"
        case .stalled: cause = "the transfer made no progress"
        case .timedOut: cause = "the shutdown period expired (raise perf.shutdown_timeout)"
        }
        let subject = unconfirmed.versionCount == 1 ? "1 transaction" : "\(unconfirmed.versionCount) transactions"
        return "shutdown: no peer has confirmed \(subject) of this node, because \(cause). To avoid losing data, keep its database and "
            + "start it again"
    }

    /// The newest of a writer's unconfirmed versions.
    func listedVersions(of actor: ActorID) -> String {
        let all = unconfirmed[actor] ?? IntervalSet()
        var newest = IntervalSet()
        for range in all.ranges.suffix(Self.listedRanges) { newest.insert(range) }
        return newest == all ? "\(newest)" : "\(newest) and older ones"
    }
}
