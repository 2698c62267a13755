import PatinaHost
import PatinaLogging
import PatinaStore

/// The failure to apply valid schema files, after which the node runs with its existing tables. It is a health problem until a reload
/// succeeds.
struct SchemaFailure: Sendable {
    let symptom: Symptom

    /// Logs the failure. Nil when the node cannot continue after the error, or when the files themselves are invalid.
    init?(_ error: StoreError, in store: Store, logger: Logger) {
        guard store.canContinue(afterSchemaError: error) else { return nil }
        logger.error("could not execute schema; the tables are unchanged until a reload succeeds", metadata: ["reason": "\(error)"])
        symptom = .schemaFiles(error)
    }
}

/// What became of the schema files at startup.
struct StartupSchemaOutcome: Sendable {
    var report = SchemaReport()
    var failure: SchemaFailure?
    /// The files were not applied, because the cluster may have a shared schema that they must not change.
    var isPostponed = false
}

extension WriterThread {
    /// Applies the configured schema. Throws only if the node cannot start without it.
    func applySchemaAtStart(_ configuration: RuntimeConfiguration, logger: Logger) async throws -> StartupSchemaOutcome {
        let (files, allowDestructive) = (configuration.schema, configuration.allowDestructiveSchema)
        if files.isEmpty { return StartupSchemaOutcome() }
        let (sharesSchema, joinsCluster) = (configuration.store.sharedSchema.isEnabled, !configuration.bootstrap.isEmpty)
        return try await request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) -> StartupSchemaOutcome in
            if try HostSettings.postpones(files, in: store, sharesSchema: sharesSchema, joinsCluster: joinsCluster) {
                return StartupSchemaOutcome(isPostponed: true)
            }
            do throws(StoreError) {
                return StartupSchemaOutcome(report: try store.applySchema(files, allowDestructive: allowDestructive))
            } catch {
                if store.isSchemaShared, !error.isFatal {
                    logger.warning("the schema files cannot be compared with the shared schema", metadata: ["reason": "\(error)"])
                    return StartupSchemaOutcome()
                }
                guard let failure = SchemaFailure(error, in: store, logger: logger) else { throw error }
                return StartupSchemaOutcome(failure: failure)
            }
        }
    }
}

extension NodeRuntime {
    /// Reports the failure among the node's problems; nil clears it.
    @discardableResult
    func noting(_ failure: SchemaFailure?) -> NodeRuntime {
        healthMonitor.schemaFailure.withLock { $0 = failure }
        return self
    }

    /// Applies reloaded files and records the outcome. Call it on the writer's thread.
    func applySchema(_ files: [SchemaFile], allowDestructive: Bool, to store: Store) throws(StoreError) -> SchemaReport {
        // The agent creates its built-in tables in this way too, which says nothing about the configured files.
        if !files.isEmpty, files.allSatisfy(driver.configuration.store.builtInTables.contains) {
            return try store.applySchema(files, allowDestructive: allowDestructive)
        }
        if store.isSchemaShared {
            noting(nil)
            return try store.applySchema(files)
        }
        if try store.schemaSeed(in: files) != nil {
            var report = SchemaReport()
            report.notes = ["these files can only seed the shared schema, which uses the files that the agent read at its start"]
            return report
        }
        do throws(StoreError) {
            let report = try store.applySchema(files, allowDestructive: allowDestructive)
            noting(nil)
            writer.schemaWatch.refresh(store)
            driver.loop.execute { [driver] in driver.notify(.schemaFilesApplied) }
            return report
        } catch {
            if let failure = SchemaFailure(error, in: store, logger: logger) { noting(failure) }
            throw error
        }
    }
}
