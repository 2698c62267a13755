import PatinaCore
import PatinaSQLite

/// The DDL that turns one schema into another. Objects are matched by name, so a rename looks like a drop and an addition. The order of
/// columns is ignored. An object that is wanted without any annotation keeps those that it has.
package struct SchemaDiff: Hashable, Sendable {
    /// In the order in which they must run, without semicolons.
    package private(set) var statements: [String] = []
    /// The differences that no statement can remove, each with the way around it.
    package private(set) var obstacles: [String] = []
    /// The objects that only the current schema has, such as `column t.v`.
    package private(set) var extras: [String] = []

    /// True if the schemas declare the same.
    package var isEmpty: Bool { statements.isEmpty && obstacles.isEmpty && extras.isEmpty }

    /// - Parameter drops: the statements also drop the extras.
    package init(from current: DeclaredSchema, to wanted: DeclaredSchema, drops: Bool) {
        var planner = Planner(current: Lookup(current), wanted: Lookup(wanted), drops: drops)
        for table in current.visibleTables where planner.wanted.byName[folded(table.name)] == nil {
            planner.extra("table \(table.name)", .releases, "DROP TABLE \(quotedIfNeeded(table.name))")
        }
        for table in wanted.visibleTables { planner.plan(table) }
        statements = Phase.allCases.flatMap { phase in planner.steps.filter { $0.phase == phase }.map(\.sql) }
        (obstacles, extras) = (planner.obstacles, planner.extras)
    }

    /// Names are released before they are taken, and columns and unique indexes exist before the foreign keys that use them.
    private enum Phase: CaseIterable { case releases, columns, tables, rules, foreignKeys, droppedColumns }

    private struct Lookup {
        let byName: BytewiseDictionary<DeclaredTable>
        let byID: BytewiseDictionary<DeclaredTable>

        init(_ schema: DeclaredSchema) {
            byName = BytewiseDictionary(schema.visibleTables.map { (folded($0.name), $0) })
            byID = BytewiseDictionary(schema.visibleTables.map { ($0.id, $0) })
        }
    }

    private struct Planner {
        let current: Lookup
        let wanted: Lookup
        let drops: Bool
        var steps: [(phase: Phase, sql: String)] = []
        var obstacles: [String] = []
        var extras: [String] = []

        init(current: Lookup, wanted: Lookup, drops: Bool) { (self.current, self.wanted, self.drops) = (current, wanted, drops) }

        mutating func extra(_ label: String, _ phase: Phase, _ sql: String) {
            extras.append(label)
            if drops { steps.append((phase, sql)) }
        }

        mutating func plan(_ new: DeclaredTable) {
            guard let old = current.byName[folded(new.name)] else {
                // Foreign keys are added when all tables exist.
                var bare = new
                bare.constraints.removeAll { $0.foreignKey != nil }
                steps += bare.createStatements(annotated: true) { _ in nil }.map { (.tables, $0) }
                for constraint in new.constraints where constraint.foreignKey != nil { add(constraint, to: new) }
                return
            }
            func key(_ table: DeclaredTable) -> [String] { table.logicalKey.map { folded(table.nameList([$0])) } }
            let isSameKey = key(old) === key(new) && (old.hasHiddenKey || old.isRowidAlias == new.isRowidAlias)
            guard isSameKey || old.logicalKey.isEmpty, old.options == new.options else {
                return obstacles.append("table '\(new.name)' differs in its primary key, STRICT or WITHOUT ROWID: \(DDLError.copyAdvice)")
            }
            let alter = "ALTER TABLE \(quotedIfNeeded(new.name))"
            annotate(alter, from: old.annotations, to: new.annotations, in: .columns)
            let added = new.columns.filter { old.column(named: $0.name) == nil }
            for column in added.filter({ $0.generated == nil }) + added.filter({ $0.generated != nil }) {
                steps.append((.columns, "\(alter) ADD COLUMN \(new.definition(of: column))\(column.annotations.clauses())"))
            }
            for column in new.columns { if let before = old.column(named: column.name) { plan(column, of: new, from: before, of: old) } }
            let dropped = old.columns.filter { new.column(named: $0.name) == nil }.reversed()
            for column in dropped.filter({ $0.generated != nil }) + dropped.filter({ $0.generated == nil }) {
                extra("column \(new.name).\(column.name)", .droppedColumns, "\(alter) DROP COLUMN \(quotedIfNeeded(column.name))")
            }
            if key(old) !== key(new) { steps.append((.rules, "\(alter) ADD PRIMARY KEY (\(new.nameList(new.logicalKey)))")) }
            planIndexes(from: old, to: new)
            planConstraints(from: old, to: new)
        }

        private mutating func plan(_ new: DeclaredColumn, of table: DeclaredTable, from old: DeclaredColumn, of oldTable: DeclaredTable) {
            let expressions = (old.generated.map { oldTable.sql(of: $0.expression) }, new.generated.map { table.sql(of: $0.expression) })
            guard words(expressions.0) === words(expressions.1), old.generated?.isStored == new.generated?.isStored else {
                return obstacles.append("column '\(new.name)' of table '\(table.name)' is generated differently: drop it and add it again")
            }
            let alter = "ALTER TABLE \(quotedIfNeeded(table.name)) ALTER COLUMN \(quotedIfNeeded(new.name))"
            // A type cannot be removed, and BLOB means the same as none.
            let types = [old.type, new.type].map { $0.isEmpty ? "BLOB" : $0 }
            if words(types[0]) !== words(types[1]) || old.collation.map(folded) !== new.collation.map(folded) {
                steps.append((.columns, "\(alter) TYPE \(types[1])" + (new.collation.map { " COLLATE \(quotedIfNeeded($0))" } ?? "")))
            }
            if words(old.defaultSQL) !== words(new.defaultSQL) {
                steps.append((.columns, alter + (new.defaultSQL.map { " SET DEFAULT \($0)" } ?? " DROP DEFAULT")))
            }
            if old.isNotNull != new.isNotNull { steps.append((.columns, "\(alter) \(new.isNotNull ? "SET" : "DROP") NOT NULL")) }
            annotate(alter, from: old.annotations, to: new.annotations, in: .columns)
        }

        /// - Parameter alter: the start of a statement that changes the object.
        private mutating func annotate(_ alter: String, from old: [Annotation], to new: [Annotation], in phase: Phase) {
            let (old, new) = (old.defining, new.defining)
            guard !new.isEmpty else { return }
            for key in old.map(\.key).filter({ new[key: $0] == nil }) + new.map(\.key) where old[key: key] !== new[key: key] {
                steps.append((phase, "\(alter) SET ANNOTATION \(quotedText(key)) \(new[key: key].map(quotedText) ?? "NULL")"))
            }
        }

        private mutating func planIndexes(from old: DeclaredTable, to new: DeclaredTable) {
            let wanted = BytewiseDictionary(new.indexes.map { (folded($0.name), words(new.createStatement(of: $0))) })
            var kept: BytewiseSet = []
            for index in old.indexes {
                let drop = "DROP INDEX \(quotedIfNeeded(index.name))"
                switch wanted[folded(index.name)] {
                case nil: extra("index \(index.name)", .releases, drop)
                case let statement? where statement === words(old.createStatement(of: index)): kept.insert(folded(index.name))
                default: steps.append((.releases, drop))
                }
            }
            for index in new.indexes {
                if kept.contains(folded(index.name)), let before = old.indexes.first(where: { folded($0.name) === folded(index.name) }) {
                    annotate("ALTER INDEX \(quotedIfNeeded(index.name))", from: before.annotations, to: index.annotations, in: .rules)
                } else {
                    steps.append((.rules, new.createStatement(of: index) + index.annotations.clauses()))
                }
            }
        }

        /// Constraints are matched by their definitions, because most have generated names.
        private mutating func planConstraints(from old: DeclaredTable, to new: DeclaredTable) {
            let (before, after) = (old.constraints.filter { $0.addedKey == nil }, new.constraints.filter { $0.addedKey == nil })
            let present = before.map { words(old.definition(of: $0) { current.byID[$0] }) }
            let needed = after.map { words(new.definition(of: $0) { wanted.byID[$0] }) }
            let missing = zip(after, needed).filter { !present.containsBytewise($0.1) }.map(\.0)
            var taken: BytewiseSet = []
            for (constraint, definition) in zip(before, present) {
                let drop = "ALTER TABLE \(quotedIfNeeded(new.name)) DROP CONSTRAINT \(quotedIfNeeded(constraint.name))"
                let equal = zip(after, needed).filter { $0.1 === definition }.map(\.0)
                if let kept = equal.first(where: { folded($0.name) === folded(constraint.name) }) ?? equal.first {
                    taken.insert(folded(constraint.name))
                    let alter = "ALTER TABLE \(quotedIfNeeded(new.name)) ALTER CONSTRAINT \(quotedIfNeeded(constraint.name))"
                    annotate(alter, from: constraint.annotations, to: kept.annotations, in: .rules)
                } else if missing.contains(where: { folded($0.name) === folded(constraint.name) }) {
                    steps.append((.releases, drop))
                } else {
                    extra("constraint \(new.name).\(constraint.name)", .releases, drop)
                }
            }
            for constraint in missing { add(constraint, to: new, isNamed: !taken.contains(folded(constraint.name))) }
        }

        private mutating func add(_ constraint: DeclaredConstraint, to table: DeclaredTable, isNamed: Bool = true) {
            guard let definition = table.definition(of: constraint, parent: { wanted.byID[$0] }) else { return }
            let name = isNamed ? "CONSTRAINT \(quotedIfNeeded(constraint.name)) " : ""
            let sql = "ALTER TABLE \(quotedIfNeeded(table.name)) ADD \(name)\(definition)\(constraint.annotations.clauses())"
            steps.append((constraint.foreignKey == nil ? .rules : .foreignKeys, sql))
        }

        /// Equal for texts that differ in white space, quotes around names, and case outside of strings.
        private func words(_ sql: String?) -> [String] {
            let bytes = Array((sql ?? "").utf8)
            let scanner = SQLScanner(bytes)
            return SQLScanner.tokens(of: bytes).map { $0.kind == .string ? scanner.text(of: $0) : folded(scanner.name(of: $0)) }
        }
    }
}
