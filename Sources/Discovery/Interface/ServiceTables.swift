import PatinaCore
import PatinaHost
import PatinaStore

/// The schema of the built-in service discovery tables, which the agent creates when they are first needed.
public enum ServiceTables {
    private static let definitions: [(name: String, sql: String)] = [
        (
            "consul_services",
            """
            CREATE TABLE consul_services (
                node TEXT NOT NULL,
                id TEXT NOT NULL,
                name TEXT NOT NULL DEFAULT '',
                tags TEXT NOT NULL DEFAULT '[]',
                meta TEXT NOT NULL DEFAULT '{}',
                port INTEGER NOT NULL DEFAULT 0,
                address TEXT NOT NULL DEFAULT '',
                updated_at INTEGER NOT NULL DEFAULT 0,
                source TEXT,
                PRIMARY KEY (node, id)
            );

            CREATE INDEX consul_services_name ON consul_services (name);

            """
        ),
        (
            "consul_checks",
            """
            CREATE TABLE consul_checks (
                node TEXT NOT NULL,
                id TEXT NOT NULL,
                service_id TEXT NOT NULL DEFAULT '',
                service_name TEXT NOT NULL DEFAULT '',
                name TEXT NOT NULL DEFAULT '',
                status TEXT NOT NULL DEFAULT '',
                output TEXT NOT NULL DEFAULT '',
                updated_at INTEGER NOT NULL DEFAULT 0,
                source TEXT,
                PRIMARY KEY (node, id)
            );

            CREATE INDEX consul_checks_service ON consul_checks (service_name);

            """
        ),
        (
            "consul_nodes",
            """
            -- For hosts on which no agent runs, and for addresses and notes that the cluster does not know.
            CREATE TABLE consul_nodes (
                node TEXT NOT NULL PRIMARY KEY,
                address TEXT NOT NULL DEFAULT '',
                meta TEXT NOT NULL DEFAULT '{}'
            );

            """
        ),
    ]

    package static let names = definitions.map(\.name)

    /// All tables as one schema file.
    public static let schema =
        """
        -- Services and checks of all hosts, as agents register them and as `patina consul sync` copies them.
        -- The sync does not touch rows that you insert with your own `source`.

        """ + definitions.map(\.sql).joined(separator: "\n")

    /// One file per table, as the agent creates them.
    public static let files = definitions.map { SchemaFile(path: "the built-in table \($0.name)", text: $0.sql) }

    /// These tables and all other built-in ones, for the store.
    package static let builtIn = BuiltInTables(original: files, later: BuiltInTable.all.map(\.file))

    /// Creates the missing tables. An existing table is left unchanged, whatever created it.
    ///
    /// - Returns: the names of the new tables.
    package static func provide(_ backend: some DiscoveryHost) async throws(StoreError) -> [String] {
        let present = Set(try await backend.rows(of: Statement("SELECT lower(name) FROM sqlite_schema")).compactMap(\.first?.name))
        let missing = zip(definitions, files).filter { !present.contains($0.0.name) }.map(\.1)
        return missing.isEmpty ? [] : try await backend.createTables(missing)
    }

    /// Whether SQLite reported that one of the tables does not exist.
    package static func isMissing(_ error: StoreError) -> Bool {
        // If DDL commits during both of its attempts to compile a statement, SQLite gives this message the code SQLITE_SCHEMA.
        if case .sqlite(_, let message, _) = error, error.code == .overloaded { return message.hasPrefix("no such table: ") }
        return error.code == .noSuchTable
    }
}
