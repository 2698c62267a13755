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
}

extension Fault {
    /// The files of a `schema-change` fault.
    package var schemaFiles: [SchemaFile] {
        guard case .statements(let texts)? = values["sql"] else { return [] }
        return texts.enumerated().map { SchemaFile(path: "\(id).sql[\($0)]", text: $1) }
    }
}
