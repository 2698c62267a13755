import PatinaProtocol

/// The facts about a failed check as typed values. `why`, `shrink` and the report page use them, so that they do not depend on the wording
/// of the check's `detail`.
package struct FailureFacts: Hashable, Sendable {
    /// What was observed, without when and how often.
    package var observation: String
    /// The time of the first violation. Nil for a metric, which is evaluated at the end.
    package var moment: Instant?
    /// True if a metric is above `at_most`, as opposed to below `at_least`.
    package var exceedsUpperBound: Bool
    /// The first rows that violate an SQL check, with each cell as `column = value`.
    package var rows: [[String]]

    package init(_ observation: String, at moment: Instant? = nil, exceedsUpperBound: Bool = false, rows: [[String]] = []) {
        (self.observation, self.moment, self.exceedsUpperBound, self.rows) = (observation, moment, exceedsUpperBound, rows)
    }
}
