import PatinaProtocol
import PatinaStore

/// The `[schema]` of a scenario that selects the shared schema, as it was written. `Scenario.schema` has the resulting tables.
package struct SchemaOrigin: Hashable, Sendable {
    package var dialect: SQLDialect
    package var files: [SchemaFile]
    /// The migrations that precede the run.
    package var migrations: [SchemaFile]
    /// Inserts the rows that they leave, in SQLite's dialect.
    package var rows: [Statement] = []

    package init(dialect: SQLDialect, files: [SchemaFile] = [], migrations: [SchemaFile] = []) {
        (self.dialect, self.files, self.migrations) = (dialect, files, migrations)
    }
}

extension Scenario {
    package var dialect: SQLDialect { origin?.dialect ?? .sqlite }
}
