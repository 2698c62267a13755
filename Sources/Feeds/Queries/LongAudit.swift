import PatinaCore

/// The audit of a slow query, whose full run is on another thread. The subscription is updated as usual meanwhile.
///
/// The run has its own snapshot, so it can be compared only in the partitions that no turn has evaluated since it began.
struct LongAudit {
    private static let partitionLimit = 100_000

    let subscription: Subscription
    /// The number of the `LongRun`.
    let run: UInt64
    let began: Instant
    /// The partitions that were evaluated since. Nil if there is nothing left to compare.
    private(set) var evaluated: Set<[UInt8]>? = []
    /// Nil until the run has finished.
    var finished: (result: LongRunResult, took: Duration)?

    init(of subscription: Subscription, run: UInt64, began: Instant) {
        (self.subscription, self.run, self.began) = (subscription, run, began)
    }

    /// - Parameter partitions: nil means all.
    mutating func noteEvaluation(of partitions: [[UInt8]]?) {
        guard let partitions, let count = evaluated?.count, count < Self.partitionLimit else {
            evaluated = nil
            return
        }
        evaluated?.formUnion(partitions)
    }
}
