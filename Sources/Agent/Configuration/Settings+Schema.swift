/// The configuration keys of the shared schema.
extension Settings {
    private enum SchemaSourceChoice: String, CaseIterable { case files, shared }
    private enum ConstraintChoice: String, CaseIterable { case refuse, local }
    private enum MigrationChoice: String, CaseIterable {
        case reachableHosts = "reachable-hosts"
        case allHosts = "all-hosts"
    }

    static let sharedSchema: [Setting] = [
        Setting(
            "db.schema", ours: true, "\"files\"",
            "where tables are defined. With `\"files\"`, each host applies its own `schema_paths`. With `\"shared\"`, the "
                + "[schema](../guides/schemas.md) replicates and you change it with SQL on any host; `schema_paths` only seeds it"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let source: SchemaSourceChoice = try reader.choice(key) { new.database.isSchemaShared = source == .shared }
        },
        Setting(
            "db.constraints", ours: true, "\"refuse\"",
            "with `\"local\"`, this host accepts DDL that adds `UNIQUE` constraints, foreign keys, or a primary key to an existing "
                + "table. Every host then enforces them for its own writes only. Requires the shared schema"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let choice: ConstraintChoice = try reader.choice(key), choice == .local else { return }
            guard new.database.isSchemaShared else { throw reader.unusable(key, "\"local\" requires db.schema = \"shared\"") }
            new.database.allowsLocalConstraints = true
        },
        Setting(
            "db.drop_retention", ours: true, "\"7d\"",
            "how long `patina schema revert` can restore a table or column that was dropped from the shared schema. "
                + "Use the same value on all hosts"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let retention = try reader.retention(key) { new.database.dropRetention = retention }
        },
        Setting(
            "db.migrations", ours: true, "\"all-hosts\"", fallback: "`\"all-hosts\"` if any host has that, else `\"reachable-hosts\"`",
            "with `\"all-hosts\"`, a [migration](../guides/migrations.md) is refused while a permanent host cannot be reached. "
                + "`patina init cluster` sets that"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let choice: MigrationChoice = try reader.choice(key) { new.database.migrationsRequireAllHosts = choice == .allHosts }
        },
        Setting(
            "db.version_tables", ours: true, "[\"migrations\"]", fallback: "`migrations`, and those of common tools",
            "a transaction that writes one of these tables is a [migration](../guides/migrations.md)"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.database.versionTables = try reader.strings(key)
        },
    ]
}
