import PatinaProtocol

/// Decides whether the local copy is out of date because the store fails to merge, as it does on a full disk, or does not answer, as when
/// another program holds the write lock. It is a pure state machine.
struct MergeFailures {
    /// Small transactions may still fit on a full disk, so a success alone proves nothing until sync has retried the failed ones.
    private static let quietTimes = (withAllVersions: Duration.seconds(2), otherwise: Duration.seconds(30))

    private static let stallTime = Duration.seconds(5)

    private var lastFailure: Instant?
    /// Since when changes have been waiting while the store's count of finished ones has had this value.
    private var waiting: (since: Instant, stored: UInt64)?
    private var isStalled = false

    var isBehind: Bool { lastFailure != nil || isStalled }
    var needsClock: Bool { lastFailure != nil || waiting != nil }

    mutating func failed(now: Instant) { lastFailure = now }

    /// - Parameter isFailing: the last merge has failed.
    mutating func advance(to now: Instant, isFailing: Bool, lack: MissingVersionSummary) {
        if lack.queued <= lack.stored {
            waiting = nil
        } else if waiting?.stored != lack.stored {
            waiting = (now, lack.stored)
        }
        isStalled = waiting.map { now - $0.since >= Self.stallTime } ?? false
        guard let quiet = lastFailure.map({ now - $0 }), quiet >= Self.quietTimes.withAllVersions else { return }
        let isOver = quiet >= Self.quietTimes.otherwise ? !isFailing || lack.versions == 0 : !isFailing && lack.versions == 0
        if isOver { lastFailure = nil }
    }
}
