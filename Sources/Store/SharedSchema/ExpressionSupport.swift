import PatinaCore

extension MemberFeatures {
    /// The member defines `ExpressionFunctions`.
    package static let storedExpressions = MemberFeatures(rawValue: 1 << 27)
}

extension ReplicaState {
    /// Whether a table may begin to use `ExpressionFunctions`.
    func allowsExpressionFunctions() throws(StoreError) -> Bool {
        switch shared.expressionSupport {
        case .lacking: false
        // A table that uses them shows that all hosts once had the feature.
        case .unknown: try declarations().schema.tables.contains(where: \.usesExpressionFunctions)
        case .complete: true
        }
    }

    func checkExpressionSupport(from old: DeclaredTable?, to new: DeclaredTable?) throws(StoreError) {
        guard let new, new.usesExpressionFunctions, old?.usesExpressionFunctions != true, try !allowsExpressionFunctions() else { return }
        throw StoreError(
            StoreErrorDetail(.notPossibleNow, table: new.name),
            "not every host is known to have the PostgreSQL functions that table \(new.name) would use: upgrade and start all hosts, "
                + "or remove those that are gone")
    }
}
