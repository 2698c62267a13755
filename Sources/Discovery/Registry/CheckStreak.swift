/// Counts consecutive successes and failures, for checks whose status changes only after several results.
struct CheckStreak: Hashable, Sendable {
    private var failures = 0
    private var successes = 0

    /// - Returns: the result to publish, or nil if the threshold has not been reached.
    mutating func count(_ result: CheckResult, of check: CheckDefinition) -> CheckResult? {
        guard result.status >= .critical else {
            successes += 1
            failures = 0
            return successes >= check.successesBeforePassing ? result : nil
        }
        failures += 1
        successes = 0
        if failures >= check.failuresBeforeCritical { return result }
        return failures >= check.failuresBeforeWarning ? CheckResult(.warning, result.output) : nil
    }
}
