import PatinaProtocol
import PatinaStore

/// A set of schema files that nodes apply during a run.
package struct SchemaChange: Hashable, Sendable {
    package var files: [SchemaFile]
    /// True if the change may drop tables, and drop or alter columns.
    package var allowDestructive: Bool
}

/// Applies a `SchemaChange` to some nodes. They keep it across restarts.
package struct SchemaAction: FaultAction {
    /// The affected nodes, in ascending order.
    package let nodes: [Int]
    package let change: SchemaChange
}

/// Runs one transaction on each of some nodes of a cluster with a shared schema.
package struct MigrationAction: FaultAction {
    package enum Source: Sendable {
        /// Single statements in the scenario's dialect.
        case statements([String])
        /// The statements depend on the node's schema at the time, so only their seed is planned.
        case random(seed: UInt64)
        /// The same for a `MigrationRecipe`.
        case recipe(seed: UInt64)
        /// The same for the `MigrationGrammar`.
        case grammar(seed: UInt64)
    }

    package let nodes: [Int]
    package let source: Source
}

extension FaultKind {
    /// The fault kinds that change the schema.
    static let schemas: [FaultKind] = [
        FaultKind(
            "schema-change", "the nodes apply these schema files, and keep them until the next schema-change",
            keys: [
                .select, FaultKey("sql", .statements, nil, "the contents of the schema files, as a list of strings"),
                FaultKey(
                    "destructive", .word(["no", "yes"]), .word("no"), "whether tables may be dropped, and columns dropped or altered"),
            ], lasts: false, engines: [.sim, .live]
        ) { planning in
            let change = SchemaChange(files: planning.fault.schemaFiles, allowDestructive: planning.word("destructive") == "yes")
            return planning.whole(SchemaAction(nodes: planning.nodes(), change: change))
        }
    ]

    /// The fault kinds that change a shared schema.
    static let migrations: [FaultKind] = [
        FaultKind(
            "ddl", "each of the nodes runs these statements as one transaction, in a shared schema",
            keys: [.select, FaultKey("sql", .statements, nil, "DDL and writes, as a list of strings")], lasts: false,
            engines: [.sim, .live]
        ) { planning in
            guard case .statements(let texts)? = planning.fault.values["sql"] else { return [] }
            return planning.whole(
                MigrationAction(nodes: planning.nodes(), source: .statements(texts.flatMap(planning.scenario.dialect.statements))))
        },
        FaultKind(
            "random-ddl", "each of the nodes runs one random transaction of DDL, writes or both, in a shared schema", keys: [.select],
            lasts: false, engines: [.sim, .live]
        ) { planning in
            planning.whole(MigrationAction(nodes: planning.nodes(), source: .random(seed: planning.random.next())))
        },
        FaultKind(
            "random-migration", "each of the nodes inserts a row, migrates a table with its rows, or reverts the drop of a column",
            keys: [.select], lasts: false, engines: [.sim, .live]
        ) { planning in
            planning.whole(MigrationAction(nodes: planning.nodes(), source: .recipe(seed: planning.random.next())))
        },
        FaultKind(
            "random-history", "each of the nodes writes a row of its own, or runs a random migration", keys: [.select], lasts: false,
            notLive: "it needs an oracle"
        ) { planning in
            planning.whole(MigrationAction(nodes: planning.nodes(), source: .grammar(seed: planning.random.next())))
        },
    ]
}

extension Scenario {
    /// True if the nodes share their schema, because the scenario selects that, its files need it, or a fault runs DDL.
    package var sharesSchema: Bool {
        seedsSchema || origin != nil || faults.contains(where: \.runsDDL)
    }

    package var hasRandomMigrations: Bool { faults.contains { $0.runsDDL && $0.script == nil } }

    /// True if a running node may lack a table or column that the scenario's SQL names: the schema changes, or the node is new.
    package var hasDifferingSchemas: Bool {
        let changing = (FaultKind.schemas + FaultKind.migrations).map(\.name) + [FaultKind.randomDrop]
        if faults.contains(where: { changing.contains($0.kind) }) || workloads.contains(where: { $0.kind == .schemaGrowth }) { return true }
        guard sharesSchema else { return false }
        return topology.join.over > Scenario.usualJoinTime || faults.contains(where: \.replacesDisk)
    }

    /// Nodes that start within this time belong to the cluster from the beginning.
    package static let usualJoinTime = Topology.Join().over
}

extension Fault {
    fileprivate var runsDDL: Bool { kind == FaultKind.randomDrop || FaultKind.migrations.contains { $0.name == kind } }

    /// True if its nodes come back with an empty or an older database.
    package var replacesDisk: Bool { FaultKind.named(kind)?.keys.contains { $0.name == "loses" } ?? false }

    /// The SQL of a `ddl` fault.
    package var script: SchemaFile? {
        guard kind == "ddl", case .statements(let texts)? = values["sql"] else { return nil }
        return SchemaFile(path: id, text: texts.joined(separator: "\n;"))
    }

    /// The files of a `schema-change` fault.
    package var schemaFiles: [SchemaFile] {
        guard kind == "schema-change", case .statements(let texts)? = values["sql"] else { return [] }
        return texts.enumerated().map { SchemaFile(path: "\(id).sql[\($0)]", text: $1) }
    }
}
