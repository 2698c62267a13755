import PatinaProtocol

/// Decides whether the local copy is out of date because the store fails to merge, as it does on a full disk. It is a pure state machine.
struct MergeFailures {
    /// Small transactions may still fit on a full disk, so a success alone proves nothing until sync has retried the failed ones.
    private static let quietTimes = (withAllVersions: Duration.seconds(2), otherwise: Duration.seconds(30))

    private var lastFailure: Instant?

    var isBehind: Bool { lastFailure != nil }

    mutating func failed(now: Instant) { lastFailure = now }

    /// - Parameter isFailing: the last merge has failed.
    mutating func advance(to now: Instant, isFailing: Bool, lacksVersions: @autoclosure () -> Bool) {
        guard let quiet = lastFailure.map({ now - $0 }), quiet >= Self.quietTimes.withAllVersions else { return }
        let isOver = quiet >= Self.quietTimes.otherwise ? !isFailing || !lacksVersions() : !isFailing && !lacksVersions()
        if isOver { lastFailure = nil }
    }
}
