import PatinaProtocol
import PatinaStore

/// The `[schema]` of a scenario that selects the shared schema, as it was written. `Scenario.schema` has the resulting tables.
package struct SchemaOrigin: Hashable, Sendable {
    package var dialect: ScenarioDialect
    package var files: [SchemaFile]
    /// The migrations that precede the run.
    package var migrations: [SchemaFile]

    package init(dialect: ScenarioDialect, files: [SchemaFile] = [], migrations: [SchemaFile] = []) {
        (self.dialect, self.files, self.migrations) = (dialect, files, migrations)
    }

    /// The output of `patina schema show` is in SQLite's dialect, even if its tables were created in PostgreSQL's.
    private var areFilesSeed: Bool {
        dialect == .sqlite
            || files.contains { file in
                let words = ScenarioDialect.sqlite.words(in: file.text)
                return zip(words, words.dropFirst()).contains { $0 == "ANNOTATE" && $1.hasPrefix("'") }
            }
    }

    /// The files from which the agents seed the schema.
    var seed: [SchemaFile] { areFilesSeed ? files : [] }
    /// What a client runs on top of those before time 0.
    var scripts: [SchemaFile] { (areFilesSeed ? [] : files) + migrations }
}

/// What a dry run of a scenario's migrations has shown.
package struct MigrationRehearsal: Hashable, Sendable {
    /// By the SQL of a `ddl` fault, the first migration after which it can run again. That is itself if it is idempotent. Never iterated.
    var runsAgainAfter: [String: String] = [:]

    /// Whether a node has to refuse a migration because it already has it.
    ///
    /// - Parameter received: the SQL of the migrations whose versions the node has, in the order of their commits.
    package func isRepeat(_ migration: String, after received: [String]) -> Bool {
        received.lastIndex(of: migration).map { !received[$0...].contains { $0 == runsAgainAfter[migration] } } ?? false
    }
}

extension Scenario {
    package var dialect: ScenarioDialect { origin?.dialect ?? .sqlite }

    /// The agents' schema files.
    package var agentFiles: [SchemaFile] { origin?.seed ?? schema }

    /// The transactions that a client runs on node 0 before time 0.
    package var setupMigrations: [(name: String, statements: [String])] {
        (origin?.scripts ?? []).map { ($0.path, dialect.statements(in: $0.text)) }.filter { !$0.1.isEmpty }
    }

    /// True if the scenario has a user's own SQL. It then passes only if its experiment has happened.
    package var testsApplication: Bool { hasCustomSQL || origin != nil }

    /// The positions of the workloads that write repeatedly.
    package var repeatingWriters: [Int] {
        workloads.indices.filter { index in workloads[index].own.map { $0.writes && !$0.isOnce } ?? (workloads[index].kind != .subscribe) }
    }

    /// The initial tables that a migration names, other than as the target of a foreign key.
    package func initialTables(usedBy migration: SchemaFile) -> [String] {
        let names = SQLAnalysis(migration.text).names.filter { $0 != "public" }
        let used = zip([""] + names, names).filter { $0.0 != "references" }.map(\.1)
        return schema.flatMap(\.tableNames).filter { used.contains($0.lowercased()) }
    }

    /// The positions of a table's repeating writers that are not meant to follow a fault.
    package func earlyWriters(of table: String) -> [Int] {
        repeatingWriters.filter { index in
            let workload = workloads[index]
            guard workload.own?.targets.contains(table) ?? (workload.table == table) else { return false }
            switch workload.from.base {
            case .start, .finish: return false
            default: return workload.own?.fitsInitialSchema ?? true
            }
        }
    }
}
