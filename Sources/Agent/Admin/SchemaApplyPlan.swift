import PatinaAccess
import PatinaJSON
import PatinaStore

/// The plan of `patina schema apply`: the DDL that gives the shared schema the tables of some files, and what it would destroy.
struct SchemaApplyPlan {
    let diff: SchemaDiff
    /// The effects that remove or convert data, in words.
    private(set) var destructive: [String] = []
    /// The names of the files' foreign keys that the plan leaves out, because this host would refuse them.
    private(set) var ignoredForeignKeys: [String] = []

    /// The annotation in which the PostgreSQL port keeps a column's type.
    private static let postgresType = "pg.type"

    init(from state: SchemaState, to files: [SchemaFile]) throws(StoreError) {
        let current = state.schema
        var wanted = try DeclaredSchema(files: files, external: state.builtInTables)
        // Agents create the built-in tables, even if the files define them too.
        wanted.omitTables(named: state.builtInTables)
        if !state.allowsLocalConstraints { ignoredForeignKeys = wanted.removeForeignKeys(absentFrom: current) }
        diff = SchemaDiff(from: current, to: wanted, drops: true)
        let byName = Dictionary(wanted.visibleTables.map { (folded($0.name), $0) }) { first, _ in first }
        for table in current.visibleTables {
            guard let new = byName[folded(table.name)] else {
                destructive.append("drop the table \(table.name)")
                continue
            }
            for column in table.columns where column.generated == nil {
                guard let kept = new.column(named: column.name) else {
                    destructive.append("drop the column \(table.name).\(column.name)")
                    continue
                }
                let types = (column.annotations[key: Self.postgresType], kept.annotations[key: Self.postgresType])
                if new.affinity(of: kept) != table.affinity(of: column) {
                    destructive.append("convert \(table.name).\(column.name)")
                } else if let old = types.0, let type = types.1, old != type {
                    destructive.append("read \(table.name).\(column.name) as \(type) instead of \(old), without converting its values")
                }
            }
        }
    }

    var json: JSONValue {
        .members(
            ("statements", .strings(diff.statements)), ("destructive", .strings(destructive)), ("obstacles", .strings(diff.obstacles)),
            ("ignored_foreign_keys", .strings(ignoredForeignKeys)))
    }
}
