/// What a failed check observed, in structured form. `patina sim why` uses it to tell apart different failures of the same check.
package struct FailureEvidence: Hashable, Sendable {
    /// For a metric: true if it is too large, and false if it is too small.
    package var isAboveBound: Bool
    /// For an SQL check: the first offending rows. Each cell is written as `column = value`.
    package var rows: [[String]]

    package init(isAboveBound: Bool = false, rows: [[String]] = []) { (self.isAboveBound, self.rows) = (isAboveBound, rows) }
}
