import PatinaCore
import PatinaStore

/// Keeps a subscription's columns fixed. Clients get the names only once, so a subscription ends if a new schema would change them, whether
/// the schema changed while the node ran or between two runs.
extension Subscriptions {
    private static let otherColumns = StoreError.statementRefused(
        message: "the schema changed, and the query has other columns now: subscribe again", sql: "")

    /// Plans an existing subscription's query for the current schema. Throws unless it still has the columns that its clients know.
    func plan(for query: EvaluationConnection.Query, keeping columns: [String]) throws(StoreError) -> QueryPlan {
        func isAlike(_ new: String, _ old: String) -> Bool {
            // An unnamed column is named after its expression, whose parameters are numbered by now.
            new.utf8.elementsEqual(old.utf8) || new.contains("?") && query.text.contains(new)
        }
        guard query.columns.elementsEqual(columns, by: isAlike) else { throw Self.otherColumns }
        var query = query
        query.columns = columns
        return try plan(for: query)
    }

    /// The header of a stored subscription. One that an earlier release stored gets its header now.
    func header(of saved: SubscriptionLog.Saved, _ query: EvaluationConnection.Query) throws(StoreError) -> SubscriptionLog.Header {
        if let header = saved.header { return header }
        _ = try log.recordQuery(TextHash.hash(Array(query.expanded.utf8)), limit: limits.pastQueries)
        let header = SubscriptionLog.Header(columns: try inferColumns(of: saved, query), epoch: 0)
        try log.save(header, of: saved.number, saved.id)
        return header
    }

    /// The columns of a subscription that an earlier release stored without them. Throws if they may differ from the query's current ones.
    private func inferColumns(of saved: SubscriptionLog.Saved, _ query: EvaluationConnection.Query) throws(StoreError) -> [String] {
        let text = QueryText(query.text)
        guard text.tokens.indices.contains(where: text.isWildcard) else { return query.columns }
        // No turn has run yet, so the feed still has every schema change since the database was opened. The stored rows reveal most of the
        // changes that were made before that.
        guard !feed.hasNewSchema, try log.width(of: saved.number) ?? query.columns.count == query.columns.count else {
            throw Self.otherColumns
        }
        return query.columns
    }
}
