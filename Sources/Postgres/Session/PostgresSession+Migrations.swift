import PatinaAccess
import PatinaCore
import PatinaPostgresTypes
import PatinaStore

/// Keeps a migration tool from repeating a migration that another host has run since the tool read its version table.
extension PostgresSession {
    enum VersionRead: Equatable {
        /// With `SessionSchema.migrations` at the first read, or at the session's last write since.
        case made(migrations: UInt64)
        /// The tool may catch the error and go on with its plan, so all writes are refused until it reads again.
        case refused
    }

    /// The number of migrations that the client can have seen. Queries see a migration's rows shortly before its schema is published.
    func visibleMigrations() throws -> UInt64 {
        if let handle = transaction.handle { return handle.schema.migrations }
        _ = try sql.awaitSchemaRevision()
        return sql.migrations
    }

    /// Most tools read their version table at the start of the block.
    func checkMigrations() throws {
        guard let known = transaction.migrations, known != schema.migrations else { return }
        throw PostgresError(
            "40001", "another transaction has migrated the schema since this transaction began", hint: "Retry the transaction.")
    }

    /// Django and Rails read it before the block. Call before each query of a session whose transactions are declared to be migrations.
    func noteVersionRead(of plan: StatementPlan) throws {
        let names = schema.versionTables
        guard plan.tables.contains(where: { names.contains(folded($0)) }) else { return }
        // Under the lease, the tool decides afresh. Otherwise its first read counts: Django reads twice, and plans by the first result.
        if transaction.holdsWriter {
            versionRead = nil
        } else if versionRead == nil || versionRead == .refused {
            versionRead = .made(migrations: try visibleMigrations())
        }
    }

    /// Call before each attempt to write. If another host migrates while it waits for the lease, its plan is outdated and it starts again.
    func checkVersionRead() throws {
        guard try versionRead == .made(migrations: visibleMigrations()) else {
            versionRead = .refused
            throw PostgresError(
                "40001", "another host has run a migration since this session read its version table",
                hint: "Start the migration tool again, so that it skips what has been done.")
        }
        transaction.hasCheckedVersionRead = true
    }
}
