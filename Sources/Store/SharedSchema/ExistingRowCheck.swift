import PatinaCore

/// Refuses a new constraint that the rows of the issuing node violate. The other nodes accept the declaration whatever their rows are.
struct ExistingRowCheck {
    let replica: ReplicaState

    /// It must precede the rebuild, which would replace the NULLs.
    func checkNulls(from old: DeclaredTable?, to new: DeclaredTable?) throws(StoreError) {
        guard let old, let new, let table = replica.catalog.table(onWire: new.id) else { return }
        for column in new.columns where column.isNotNull && old.column(id: column.id)?.isNotNull == false {
            let isStored = table.declaration?.column(id: column.id) != nil
            // A column that waits for a rebuild has its fill in every row. If it is generated, the rebuild rejects its NULLs.
            guard isStored || column.generated == nil && column.fill == .null,
                try hasRow(table, where: isStored ? "\(quoted(column.name)) IS NULL" : "1")
            else { continue }
            throw nulls(in: column, of: new)
        }
    }

    private func nulls(in column: DeclaredColumn, of table: DeclaredTable) -> StoreError {
        StoreError(
            StoreErrorDetail(.notNullViolation, table: table.name, column: column.name),
            "column \(column.name) of table \(table.name) contains NULL values: update those rows first")
    }

    func checkConstraints(from old: DeclaredTable?, to new: DeclaredTable?) throws(StoreError) {
        guard let old, let new, !new.isHidden, let table = replica.catalog.table(onWire: new.id), let current = table.declaration else {
            return
        }
        let checked = old.enforcedConstraints
        for constraint in new.enforcedConstraints where !checked.contains(where: { $0.kind == constraint.kind }) {
            guard case .check(let expression) = constraint.kind, expression.columns.allSatisfy({ current.column(id: $0) != nil }),
                try hasRow(table, where: "NOT (\(current.sql(of: expression))\n)")
            else { continue }
            // The only implied check that can be false stands for NOT NULL.
            if constraint.id.isEmpty, let column = expression.columns.first.flatMap(new.column(id:)) { throw nulls(in: column, of: new) }
            throw StoreError(
                StoreErrorDetail(.checkViolation, table: new.name, constraint: constraint.name),
                "a row of table \(new.name) violates the constraint \(constraint.name): update or delete such rows first")
        }
        try ConstraintValidator(replica.connection, replica.catalog).validate(from: old, to: new, table: table)
    }

    private func hasRow(_ table: Table, where condition: String) throws(StoreError) -> Bool {
        try replica.connection.integer("SELECT EXISTS (SELECT 1 FROM \(quoted(table.name)) WHERE \(condition))") != 0
    }
}
