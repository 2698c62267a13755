import PatinaCore

/// The large tables whose rebuild the open transaction leaves until after its commit.
///
/// A statement's result must not depend on the size of a table, so a statement that could notice the old definition has the table rebuilt
/// first.
struct PostponedRebuilds {
    let replica: ReplicaState

    /// A query of these tables shows the definitions of all others.
    private static let schemaTables = ["sqlite_schema", "sqlite_master"]

    /// From each definition in force to the declared one.
    ///
    /// - Parameter includesEarlier: adds the tables whose rebuild for an earlier transaction is not finished.
    func all(includesEarlier: Bool = false) throws(StoreError) -> [TableRedefinition] {
        var ids = replica.shared.transaction?.postponed ?? []
        if includesEarlier, replica.shared.isDue || !replica.shared.rebuilding.isEmpty || !replica.shared.failures.isEmpty {
            ids = BytewiseSet(ids + replica.pendingTables(try replica.declarations())).sorted()
        }
        guard !ids.isEmpty else { return [] }
        let applier = DeclarationApplier(replica: replica, goal: SchemaGoal(try replica.declarations()))
        return ids.compactMap { id in
            guard let table = replica.catalog.table(onWire: id), let current = table.declaration, let target = applier.target(of: table),
                current != target
            else { return nil }
            return TableRedefinition(from: current, to: target)
        }
    }

    /// The ids of the tables that must be rebuilt before a statement runs.
    ///
    /// The names in its text decide, because SQLite cannot compile a statement that uses a column which the rebuild adds. A column or an
    /// alias with the name of such a table causes a needless rebuild, but never a wrong result.
    func needed(by statement: Statement) throws(StoreError) -> [String] {
        // A migration must see the previous one.
        let includesEarlier = replica.shared.client?.isMigration == true && replica.options.sharedSchema.mutant != .definitionsLag
        let tables = try all(includesEarlier: includesEarlier)
            .filter { !$0.new.isHidden && replica.shared.failures[$0.new.id] == nil }
        guard !tables.isEmpty, replica.options.sharedSchema.mutant != .rebuildsPostponed else { return [] }
        let (names, schema) = (Self.names(in: statement.sql), try replica.declarations().schema)
        return tables.filter { table in
            let indexes = table.new.indexes.filter { table.old.physicalIndex(like: $0) == nil }.map(\.name)
            let users = table.affectsStatements ? Self.linkedTables(to: table.new, in: schema) : []
            return !names.isDisjoint(with: (Self.schemaTables + indexes + users).map(folded))
        }.map(\.new.id)
    }

    /// The names of a table and of those that foreign keys connect with it, whose writes may read or change its rows.
    static func linkedTables(to table: DeclaredTable, in schema: DeclaredSchema) -> [String] {
        var neighbours: BytewiseDictionary<[String]> = [:]
        for child in schema.visibleTables {
            for key in child.constraints.compactMap(\.foreignKey) {
                neighbours[child.id, default: []].append(key.parentTable)
                neighbours[key.parentTable, default: []].append(child.id)
            }
        }
        var (open, linked): ([String], BytewiseSet) = ([table.id], [])
        while let id = open.popLast() { if linked.insert(id).inserted { open += neighbours[id] ?? [] } }
        return schema.visibleTables.filter { linked.contains($0.id) }.map(\.name)
    }

    /// Everything in a statement that may be the name of a table or an index, in lower case.
    ///
    /// SQLite also accepts a name in single quotes. A text that is a whole value in a row of VALUES is left out, because migration tools
    /// record names that way.
    static func names(in sql: String) -> BytewiseSet {
        let text = Array(sql.utf8)
        let (scanner, tokens) = (SQLScanner(text), SQLScanner.tokens(of: text))
        var (names, depth, valuesDepth) = (BytewiseSet(), 0, Int?.none)
        for (place, token) in tokens.enumerated() {
            switch token.kind {
            case .symbol(UInt8(ascii: "(")): depth += 1
            case .symbol(UInt8(ascii: ")")):
                depth -= 1
                if depth < valuesDepth ?? 0 { valuesDepth = nil }
            case .word where scanner.text(of: token) == "VALUES": valuesDepth = depth
            case .string where valuesDepth == depth - 1 && tokens[place - 1].kind != .word: break
            case .word, .quotedName, .string:
                if valuesDepth == depth { valuesDepth = nil }
                names.insert(folded(scanner.name(of: token)))
            default: break
            }
        }
        return names
    }
}
