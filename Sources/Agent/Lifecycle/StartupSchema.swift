import PatinaIO
import PatinaLogging
import PatinaRuntime
import PatinaStore

/// Handles missing or invalid schema files at startup. They are fatal, except in Corrosion's dialect: there the agent logs the error and
/// runs with its existing tables, because installers rely on adding the files later.
struct StartupSchema: Sendable {
    let database: AgentConfiguration.Database
    let logger: Logger
    var dialect = Dialect.current

    func files() throws(AgentError) -> [SchemaFile] {
        var paths = database.schemaPaths
        // With destructive changes allowed, skipping a file would drop its tables.
        if dialect == .corrosion, !database.allowDestructiveSchema {
            for path in paths where !Files.exists(path) { logger.warning("db.schema_paths: \(path) does not exist, and is skipped") }
            paths.removeAll { !Files.exists($0) }
        }
        do throws(AgentError) {
            return try SchemaFiles.load(paths) { logger.warning("\($0)") }
        } catch {
            guard dialect == .corrosion else { throw error }
            report(error.description)
            return []
        }
    }

    func start(_ runtime: RuntimeConfiguration) async throws -> NodeRuntime {
        do {
            return try await NodeRuntime.start(runtime, logger: logger)
        } catch let error as StoreError where dialect == .corrosion && !runtime.schema.isEmpty {
            switch error {
            case .schema, .refusedSchema: report(error.description)
            case .sqlite, .corrupt, .notReadOnly, .statementRefused, .parameter, .tooLarge, .interrupted, .busy, .closed: throw error
            }
            var bare = runtime
            bare.schema = []
            bare.store.takeOver = .logging(to: logger, for: bare)
            return try await NodeRuntime.start(bare, logger: logger)
        }
    }

    private func report(_ reason: String) {
        logger.error("could not execute schema; the tables are unchanged until it is fixed and reloaded", metadata: ["reason": reason])
    }
}
