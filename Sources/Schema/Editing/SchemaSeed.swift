import PatinaCore
import PatinaSQLite

/// Schema files that only the shared schema can follow, such as the output of `patina schema show`. They break a rule of schema files, for
/// example with a table that has no primary key, or they have annotations.
package struct SchemaSeed {
    package let schema: DeclaredSchema

    /// Nil if the files can be applied as schema files, or if the shared schema refuses them too.
    ///
    /// - Throws: if they need local constraints, and those are not allowed.
    package init?(_ files: [SchemaFile], allowsLocalConstraints: Bool = true) throws(StoreError) {
        guard files.contains(where: Self.mayHaveAnnotations) || (try? SchemaScript(files)) == nil else { return nil }
        do throws(StoreError) { schema = try DeclaredSchema(files: files) } catch {
            guard case .schema = error else { throw error }
            return nil
        }
        guard schema.tables.contains(where: \.hasAnnotations) || (try? SchemaScript(files)) == nil else { return nil }
        guard !allowsLocalConstraints else { return }
        for table in schema.tables {
            // Foreign keys have no effect in schema files, so seeding leaves them out.
            guard let rule = table.rules.first(where: { $0.foreignKey == nil && table.localOnly($0) != nil }) else { continue }
            let place = Self.places(in: files)[folded(table.name)]
            throw .schema(
                file: place?.file ?? "", line: place?.line ?? 1,
                message: "\(rule.label) of table '\(table.name)' is UNIQUE, which each host can enforce only for its own writes: remove "
                    + "it, or set db.constraints = \"local\"")
        }
    }

    /// The tables in SQLite's own dialect. Those that stand for a view, a sequence or a type of the PostgreSQL port are left out.
    package var plainFiles: [SchemaFile] {
        schema.tables.filter { !$0.columns.isEmpty && $0.annotations[key: "pg.kind"] == nil }.map { table in
            SchemaFile(path: table.name, text: table.createStatements(in: schema).map { $0 + ";\n" }.joined())
        }
    }

    /// Where each table is declared, by its name in lower case.
    static func places(in files: [SchemaFile]) -> BytewiseDictionary<(file: String, line: Int)> {
        var places: BytewiseDictionary<(file: String, line: Int)> = [:]
        for source in files.map(SchemaSource.init) {
            for statement in source.statements where statement.kind == .createTable && places[folded(statement.name)] == nil {
                places[folded(statement.name)] = (source.path, source.line(at: statement.range.lowerBound))
            }
        }
        return places
    }

    /// SQLite would take an annotation behind a type for a part of that type.
    private static func mayHaveAnnotations(_ file: SchemaFile) -> Bool { folded(file.text).containsBytes(of: "annotate") }
}

extension DeclaredTable {
    fileprivate var hasAnnotations: Bool {
        !annotations.isEmpty || columns.contains { !$0.annotations.isEmpty } || rules.contains { !$0.annotations.isEmpty }
    }
}
