import PatinaProtocol
import PatinaStore

/// Parses the keys that select the shared schema, its dialect and its migrations.
extension ScenarioReader {
    func readDialect() throws(ScenarioError) -> ScenarioDialect {
        try top.table("schema", allowed: Self.schemaKeys)?.choice("dialect", ScenarioDialect.self) ?? .sqlite
    }

    func readMigrationFolder() throws(ScenarioError) -> MigrationFolder? {
        guard let table = try top.table("schema", allowed: Self.schemaKeys), case .string(let path)? = table["migrations"] else {
            return nil
        }
        do { return try MigrationFolder(FileAccess.resolve(path, besides: source.file)) } catch {
            throw table.error("migrations", "the migrations in \(path) cannot be read: \(error.reason)")
        }
    }

    /// Nil unless `[schema]` selects the shared schema.
    func readOrigin(_ files: [SchemaFile], _ folder: MigrationFolder?) throws(ScenarioError) -> SchemaOrigin? {
        guard let table = try top.table("schema", allowed: Self.schemaKeys) else { return nil }
        if folder == nil, table["until"] != nil { throw table.error("until", "until needs migrations, the path of a folder") }
        var origin = SchemaOrigin(dialect: try readDialect(), files: files)
        let isNeeded = origin.dialect == .postgres || table["migrations"] != nil
        guard try table.boolean("shared") ?? isNeeded else {
            if isNeeded { throw table.error("shared", "migrations and PostgreSQL's dialect need the shared schema: remove shared = false") }
            return nil
        }
        if let folder {
            var named: [Int] = []
            for fault in try top.tables("fault", allowed: nil) {
                if let index = try position("migration", of: fault, in: folder) { named.append(index) }
            }
            // Files describe a deployed schema, which already has the earlier migrations.
            var count = files.isEmpty ? named.min() ?? folder.migrations.count : 0
            if table["until"] != nil {
                guard let last = try position("until", of: table, in: folder) else { throw try unknownMigration("until", table, folder) }
                count = last + 1
            } else if let first = named.min(), let gap = folder.migrations.indices[first...].first(where: { !named.contains($0) }) {
                throw table.error("migrations", "\(folder.migrations[gap].name) would be skipped: add a fault for it, or set until")
            } else if count == 0, named.isEmpty {
                throw table.error("migrations", "no migration would run on top of these tables: name one in a fault, or set until")
            }
            origin.migrations = folder.migrations.prefix(count).map(\.file)
        } else {
            if case .array(let values)? = table["migrations"], case .string? = values.first {
                throw table.error("migrations", "migrations is the path of one folder, not a list")
            }
            for entry in try table.tables("migrations", allowed: ["name", "sql"]) {
                origin.migrations.append(SchemaFile(path: try entry.requiredString("name"), text: try entry.string("sql") ?? ""))
            }
        }
        return origin
    }

    /// The SQL that the key `migration` of a `ddl` fault stands for.
    func readMigration(of fault: TableReader, in folder: MigrationFolder?) throws(ScenarioError) -> FaultValue? {
        guard let text = try migrationText(of: fault, in: folder) else {
            if fault["part"] != nil { throw fault.error("part", "part is the number of a transaction, and needs migration") }
            let sql = try fault.strings("sql")?.joined(separator: "\n;") ?? ""
            if MigrationFolder.hasSeveralTransactions(sql, dialect: try readDialect()) {
                throw fault.error("sql", "sql is one transaction, and these statements run as several: write a fault for each")
            }
            return nil
        }
        let transactions = MigrationFolder.transactions(in: text, dialect: try readDialect())
        guard transactions.count > 1 || fault["part"] != nil else { return .statements([text]) }
        func part(of table: TableReader) -> Int? { if case .integer(let number)? = table["part"] { Int(clamping: number) } else { nil } }
        var named: [Int?] = []
        for other in try top.tables("fault", allowed: nil) {
            if try migrationText(of: other, in: folder) == text { named.append(part(of: other)) }
        }
        guard let own = part(of: fault), own > 0, own <= transactions.count, transactions.indices.allSatisfy({ named.contains($0 + 1) })
        else {
            let advice = "write a fault for each, with part = 1 to \(transactions.count)"
            throw fault.error(
                "migration", "this migration runs as \(transactions.count > 1 ? "several transactions" : "one transaction"): \(advice)")
        }
        return .statements([transactions[own - 1].joined(separator: ";\n")])
    }

    private func migrationText(of fault: TableReader, in folder: MigrationFolder?) throws(ScenarioError) -> String? {
        guard let word = try word("migration", of: fault) else { return nil }
        guard fault["sql"] == nil else { throw fault.error("migration", "a fault has either migration or sql") }
        if let folder, let index = try position("migration", of: fault, in: folder) {
            return folder.migrations[index].file.text
        }
        guard word.lowercased().hasSuffix(".sql") else { throw try unknownMigration("migration", fault, folder) }
        do { return try MigrationText.read(FileAccess.resolve(word, besides: source.file)).up } catch {
            throw fault.error("migration", "the migration \(word) cannot be read: \(error.reason)")
        }
    }

    private func word(_ key: String, of table: TableReader) throws(ScenarioError) -> String? {
        if case .integer(let version)? = table[key] { "\(version)" } else { try table.string(key) }
    }

    private func position(_ key: String, of table: TableReader, in folder: MigrationFolder) throws(ScenarioError) -> Int? {
        guard let word = try word(key, of: table) else { return nil }
        return folder.index(of: word) ?? folder.index(ofFile: FileAccess.resolve(word, besides: source.file))
    }

    private func unknownMigration(_ key: String, _ table: TableReader, _ folder: MigrationFolder?) throws(ScenarioError) -> ScenarioError {
        let word = try word(key, of: table) ?? ""
        guard let folder else { return table.error(key, "\"\(word)\" is not an .sql file, and [schema] names no folder of migrations") }
        return table.error(key, "\"\(word)\" does not identify a migration", unknown: word, among: folder.migrations.map(\.name))
    }
}
