import PatinaCore
import PatinaSQLite

/// The statements that SQLite runs for a declared table. They never have UNIQUE or a foreign key, which would make merges fail.
package enum PhysicalSchemaText {
    /// - Parameters:
    ///   - enforcing: declares CHECK constraints, and NOT NULL on columns outside the key.
    ///   - extraDefinitions: follow the declared columns.
    package static func createTable(_ table: DeclaredTable, name: String, enforcing: Bool = true, extraDefinitions: [String] = []) -> String
    {
        createTable(table, name: name, checks: enforcing ? table.enforcedConstraints : [], rejectsNulls: enforcing, extraDefinitions)
    }

    /// A table that stores rows as `table` does, and has no CHECK constraints.
    package static func createUncheckedTable(_ table: DeclaredTable, name: String) -> String {
        createTable(table, name: name, checks: [], rejectsNulls: true, [])
    }

    private static func createTable(
        _ table: DeclaredTable, name: String, checks: [DeclaredConstraint], rejectsNulls: Bool, _ extraDefinitions: [String]
    ) -> String {
        var entries = table.columns.map { column in
            var column = column
            if !rejectsNulls, !table.primaryKey.containsBytewise(column.id) { column.isNotNull = false }
            // An implied check takes its place.
            if column.generated?.expression.evaluationTest != nil { column.isNotNull = false }
            return table.definition(of: column) + table.inlineKey(on: column)
        }
        // Concurrent drops can remove every column of a table with a hidden key, but SQLite needs one.
        if table.columns.allSatisfy({ $0.generated != nil }) { entries.append("\(ReservedNames.infix)_empty INTEGER") }
        entries += extraDefinitions + table.keyDefinition
        for constraint in checks {
            guard case .check(let expression) = constraint.kind else { continue }
            entries.append("CONSTRAINT \(quotedIfNeeded(constraint.name)) CHECK (\(table.sql(of: expression)))")
        }
        return portable("CREATE TABLE \(quoted(name)) (\(entries.joined(separator: ", ")))\(table.options)")
    }

    package static func createIndex(_ index: DeclaredIndex, of table: DeclaredTable, name: String, tableName: String) -> String {
        portable("CREATE INDEX \(quoted(name)) ON \(quoted(tableName)) \(table.definition(of: index))")
    }

    /// The form that an older SQLite can open too. It is the same whichever SQLite this host has.
    private static func portable(_ sql: String) -> String {
        let text = SQLRewriter.withoutDigitSeparators(Array(sql.utf8))
        return String(decoding: (try? SQLRewriter(text, isSchema: true, version: .max))?.text ?? text, as: UTF8.self)
    }
}

extension DeclaredTable {
    /// The declared indexes and the internal ones. The names of the latter are made of ids, so they are unique in the database and never
    /// change.
    package var physicalIndexes: [DeclaredIndex] { indexes + (rowidAnchor.map { [$0] } ?? []) + constraintIndexes + spellingIndexes }

    /// An index for each UNIQUE constraint and added primary key.
    package var constraintIndexes: [DeclaredIndex] {
        constraints.compactMap { constraint in
            switch constraint.kind {
            case .unique(let columns), .primaryKey(let columns):
                DeclaredIndex(id: constraint.id, name: "\(id):\(constraint.id)", terms: columns.map { .init(column: $0) }, isUnique: true)
            case .check, .foreignKey: nil
            }
        }
    }
}
