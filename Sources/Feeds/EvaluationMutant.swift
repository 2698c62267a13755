/// A mistake that tests ask for, to show that they would find it.
public enum EvaluationMutant: String, Sendable, CaseIterable {
    /// Rows as they were before a change are not looked at.
    case forgetsFormerRows = "forgets-former-rows"
    /// The whole WHERE decides which partitions a change touches.
    case keepsWholeFilter = "keeps-whole-filter"
    /// Tables that stand in sub-queries alone do not matter.
    case forgetsSubqueries = "forgets-subqueries"
    /// Equal rows count once.
    case takesBagsForSets = "takes-bags-for-sets"
    /// A restart begins with the query's present result, without telling what changed meanwhile.
    case forgetsWhatChangedMeanwhile = "forgets-what-changed-meanwhile"
}
