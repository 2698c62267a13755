/// How long the thread of followed queries rests behind a turn that commits have caused: so that many writes cost little more than one,
/// and writers keep most of the processor.
package enum TurnRest {
    /// How much longer it rests than it worked.
    private static let factor = 2
    private static let bounds = Duration.microseconds(200)...Duration.milliseconds(8)
    /// The most that it rests for having told clients, for each commit of the turn. Where commits are few the writers have time enough,
    /// and a rest would save no message: the next change would only wait, and the one behind it longer still.
    private static let forCommit = Duration.milliseconds(1)

    /// - Parameters:
    ///   - evaluating: how long the turn took until the results were up to date.
    ///   - telling: how long it took from there on.
    ///   - commits: that it looked at.
    package static func after(evaluating: Duration, telling: Duration, commits: Int) -> Duration {
        let rest = evaluating * factor + min(telling * factor, forCommit * commits)
        return min(max(rest, bounds.lowerBound), bounds.upperBound)
    }
}
