import PatinaCore
import PatinaSQLite

extension SchemaCheck {
    /// Applies the rules of the shared schema. They accept more, but stop at the first error and suggest no corrections.
    package init(shared files: [SchemaFile]) throws(StoreError) {
        let strict = try SchemaCheck(files)
        if strict.refusal == nil, try SchemaSeed(files) == nil {
            self = strict
            return
        }
        mended = files
        let (schema, places): (DeclaredSchema, BytewiseDictionary<(file: String, line: Int)>)
        do throws(StoreError) { (schema, places) = (try DeclaredSchema(files: files), SchemaSeed.places(in: files)) } catch {
            guard case .schema(let file, let line, let message) = error else { throw error }
            let found = SchemaRefusal(violations: [SchemaRefusal.Violation(file: file, line: line, message: message)], rewrites: [])
            (tables, refusal, remaining) = ([], found, found)
            return
        }
        let order = files.flatMap(\.tableNames).map(folded)
        tables = schema.tables.sorted { order.bytewiseIndex(of: $0.id) ?? 0 < order.bytewiseIndex(of: $1.id) ?? 0 }.map { table in
            var notes = table.hasHiddenKey ? ["no primary key: every INSERT creates a distinct row"] : []
            for rule in table.rules where table.localOnly(rule) != nil {
                notes.append("\(rule.name): needs db.constraints = \"local\", and is enforced for local writes only")
            }
            return Table(
                name: table.name, file: places[table.id]?.file ?? "", line: places[table.id]?.line ?? 1,
                key: table.keyColumns.map(\.name), notes: notes, isAccepted: true)
        }
        (refusal, remaining) = (nil, nil)
    }
}
