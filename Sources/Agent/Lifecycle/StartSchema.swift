import PatinaIO
import PatinaLogging
import PatinaRuntime
import PatinaStore

/// What becomes of a start whose schema files are missing or invalid. It ends, but in Corrosion's place: there the log says it and the
/// agent runs with the tables that it has, and installers count on bringing the files later.
struct StartSchema: Sendable {
    let database: AgentConfiguration.Database
    let logger: Logger
    var dialect = Dialect.current

    func files() throws(AgentError) -> [SchemaFile] {
        var paths = database.schemaPaths
        // Without a file its tables would be dropped.
        if dialect == .corrosion, !database.allowDestructiveSchema {
            for path in paths where !Files.exists(path) { logger.warning("db.schema_paths: \(path) does not exist, and is passed over") }
            paths.removeAll { !Files.exists($0) }
        }
        do throws(AgentError) {
            return try SchemaFiles.load(paths) { logger.warning("\($0)") }
        } catch {
            guard dialect == .corrosion else { throw error }
            tell(error.description)
            return []
        }
    }

    func start(_ runtime: RuntimeConfiguration) async throws -> NodeRuntime {
        do {
            return try await NodeRuntime.start(runtime, logger: logger)
        } catch let error as StoreError where dialect == .corrosion && !runtime.schema.isEmpty {
            switch error {
            case .schema, .refusedSchema: tell(error.description)
            case .sqlite, .corrupt, .notReadOnly, .statementRefused, .parameter, .tooLarge, .interrupted, .busy, .closed: throw error
            }
            var bare = runtime
            bare.schema = []
            bare.store.takeOver = .logging(to: logger, for: bare)
            return try await NodeRuntime.start(bare, logger: logger)
        }
    }

    private func tell(_ reason: String) {
        logger.error("could not execute schema; the tables stay as they are until it is mended and reloaded", metadata: ["reason": reason])
    }
}
