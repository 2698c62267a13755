import PatinaPostgresCatalog
import PatinaProtocol
import PatinaStore

extension SchemaOrigin {
    /// Runs the DDL and the migrations on a scratch store, and sets `rows`.
    ///
    /// - Returns: the resulting tables, as files from which a cluster can seed its shared schema.
    mutating func build() throws(ScenarioError) -> [SchemaFile] {
        StoredExpressions.provide()
        let areFilesSeed = dialect == .sqlite || files.contains(where: Self.hasAnnotations)
        let scripts = (areFilesSeed ? [] : files) + migrations
        guard !scripts.isEmpty else { return files }
        do {
            let node = try ScratchNode(areFilesSeed ? files : [], isShared: true, dialect: dialect)
            for script in scripts { try node.migrate(script) }
            rows = try node.insertions()
            let schema = try node.store.schemaInForce()
            return schema.visibleTables.map { table in
                SchemaFile(path: table.name, text: table.createStatements(in: schema, annotated: true).map { $0 + ";\n" }.joined())
            }
        } catch {
            throw error as? ScenarioError ?? ScenarioError(file: "the schema", line: nil, message: "\(error)")
        }
    }

    /// True for the output of `patina schema show`, which is not in PostgreSQL's dialect even if its tables were created in that.
    private static func hasAnnotations(_ file: SchemaFile) -> Bool {
        let words = SQLDialect.sqlite.words(in: file.text)
        return zip(words, words.dropFirst()).contains { $0 == "ANNOTATE" && $1.hasPrefix("'") }
    }
}
