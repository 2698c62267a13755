/// A deliberate bug in subscription evaluation. Tests enable one to prove that they would detect it.
public enum EvaluationMutant: String, Sendable, CaseIterable {
    /// Ignores the old values of changed rows.
    case forgetsPreviousRows = "forgets-former-rows"
    /// Uses the whole WHERE clause to decide which partitions a change affects.
    case keepsWholeFilter = "keeps-whole-filter"
    /// Ignores tables that occur only in subqueries.
    case forgetsSubqueries = "forgets-subqueries"
    /// Counts duplicate rows once.
    case takesBagsForSets = "takes-bags-for-sets"
    /// After a restart, adopts the current result without reporting what changed meanwhile.
    case forgetsWhatChangedMeanwhile = "forgets-what-changed-meanwhile"
}
