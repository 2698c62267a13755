import PatinaIO
import PatinaProtocol

/// The first step of a graceful stop.
extension NodeDriver {
    /// Completes `handedOver` once a peer has each of this node's writes, or waiting longer would not help.
    func handOver(timeout: Duration) {
        loop.preconditionCurrent()
        guard running != nil else { return handedOver.complete(()) }
        send(.handOver(timeout: timeout))
    }

    func handoverEnded(_ outcome: HandoverOutcome) {
        defer { handedOver.complete(()) }
        // A node that runs on its own has no peer to lose its writes to.
        guard let actor, expectsOthers || members.count > 1, let warning = outcome.warning else { return }
        logger.warning("\(warning)", metadata: ["actor": "\(actor)", "versions": "\(outcome.listedVersions)"])
    }
}

extension HandoverOutcome {
    /// The maximum number of version ranges in the log.
    private static let listedRanges = 16

    /// Nil if all writes were handed over.
    var warning: String? {
        let cause: String
        switch reason {
        case .complete: return nil
        case .noPeer: cause = "no peer is reachable"
        case .stalled: cause = "the transfer made no progress"
        case .timedOut: cause = "the shutdown period expired (raise perf.shutdown_timeout)"
        }
        let subject = unconfirmed.count == 1 ? "1 transaction" : "\(unconfirmed.count) transactions"
        return "shutdown: no peer has confirmed \(subject) of this node, because \(cause). To avoid losing data, keep its database and "
            + "start it again"
    }

    /// The newest of the unconfirmed versions.
    var listedVersions: String {
        var newest = IntervalSet()
        for range in unconfirmed.ranges.suffix(Self.listedRanges) { newest.insert(range) }
        return newest == unconfirmed ? "\(newest)" : "\(newest) and older ones"
    }
}
