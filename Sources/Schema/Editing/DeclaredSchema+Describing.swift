import PatinaCore
import PatinaSQLite

extension DeclaredSchema {
    /// Describes existing tables by their CREATE TABLE and CREATE INDEX statements, in any order. The id of a table or column is its name
    /// in lower case. Other statements, those that cannot be parsed, and foreign keys to other tables than these are left out.
    ///
    /// - Parameter external: the lower-case names of further tables. Foreign keys to them are kept, and refer to them by name.
    package init(describing statements: [String], external: Set<String> = []) {
        let commands = statements.compactMap { sql -> DDLStatement.Command? in
            guard var parser = try? DDLParser(DDLTokens(Array(sql.utf8), from: 0)) else { return nil }
            return try? parser.command()
        }
        let defaults = DefaultValues()
        var builders: [TableBuilder] = []
        var places: BytewiseDictionary<Int> = [:]
        for case .createTable(let written, _) in commands where places[folded(written.name)] == nil {
            guard let builder = try? TableBuilder(creating: written, isUsed: nil, defaults) else { continue }
            places[builder.table.id] = builders.count
            builders.append(builder)
        }
        for case .createIndex(let written, _) in commands {
            if let place = places[folded(written.table)] { try? builders[place].add(written) }
        }
        let tables = builders.map { builder in
            var table = builder.table
            table.rules = table.rules.sorted { $0.id.precedes($1.id) }.compactMap { rule in
                guard let key = rule.foreignKey else { return rule }
                let name = key.unboundName ?? ""
                let parent = places[name]
                if parent == nil, external.contains(name) { return rule }
                guard let parent, let bound = try? key.bound(to: builders[parent].table) else { return nil }
                var rule = rule
                rule.foreignKey = bound
                return rule
            }
            return table
        }
        self.init(tables: tables.sorted { $0.id.precedes($1.id) })
    }

    /// Describes the tables that schema files declare. It accepts what the shared schema accepts, which is more than `SchemaScript` does.
    package init(files: [SchemaFile], external: Set<String> = []) throws(StoreError) {
        let context = DDLContext(milliseconds: 0, actor: ActorID(high: 0, low: 0), allowsLocalConstraints: true)
        var tables: [(source: SchemaSource, statement: SchemaStatement)] = []
        var indexes = tables
        for source in files.map(SchemaSource.init) {
            for statement in source.statements {
                switch statement.kind {
                case .createIndex: indexes.append((source, statement))
                // In schema files these only permit a removal.
                case .dropTable, .dropIndex: break
                default: tables.append((source, statement))
                }
            }
        }
        var declarations = SchemaDeclarations()
        var texts: [String] = []
        for (source, statement) in tables + indexes {
            do throws(DDLError) {
                if let command = statement.unsupportedCommand {
                    throw DDLError(.unsupported, "schema files may contain CREATE TABLE and CREATE INDEX only, but not \(command)")
                }
                let parsed = try DDLStatement.parse(Array(source.text[statement.range])).statement
                if try declarations.apply(parsed, context).changeID != nil { texts.append(parsed.text) }
            } catch {
                throw .schema(file: source.path, line: source.line(at: statement.range.lowerBound), message: error.message)
            }
        }
        self.init(describing: texts, external: external)
    }
}
