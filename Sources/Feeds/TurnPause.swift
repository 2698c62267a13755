/// Computes how long the subscription thread pauses after a turn, which processes one batch of commits. The pause batches many writes into
/// one turn and leaves most of the CPU to writers.
package enum TurnPause {
    /// The pause as a multiple of the work time.
    private static let factor = 2
    private static let bounds = Duration.microseconds(200)...Duration.milliseconds(8)
    /// The maximum pause per commit for the time spent notifying clients. With few commits, writers have enough CPU, and a pause would only
    /// add latency.
    private static let forCommit = Duration.milliseconds(1)

    /// - Parameters:
    ///   - evaluating: the time until the results were up to date.
    ///   - notifying: the time after that.
    ///   - commits: the number of commits in the turn.
    package static func after(evaluating: Duration, notifying: Duration, commits: Int) -> Duration {
        let rest = evaluating * factor + min(notifying * factor, forCommit * commits)
        return min(max(rest, bounds.lowerBound), bounds.upperBound)
    }
}
