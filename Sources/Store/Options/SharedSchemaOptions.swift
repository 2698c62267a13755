import PatinaCore

/// The settings for the shared schema (`docs/internals/schema.md`).
package struct SharedSchemaOptions: Hashable, Sendable {
    /// The store accepts DDL, and its first DDL statement makes the cluster's schema shared. A store that has received that decision from
    /// a peer follows it regardless of this setting.
    package var isEnabled = false
    /// DDL may declare UNIQUE, a later primary key and foreign keys, which bind local writes only.
    package var allowsLocalConstraints = false
    /// How long a dropped table or column can be restored.
    package var dropRetention = Duration.seconds(7 * 86_400)
    /// This host's name in the history.
    package var host = ""
    /// A table with at most this many rows is rebuilt inside the transaction that changes it. Larger ones are rebuilt online.
    package var smallTableRows = 10_000
    /// The bytes of disk space that an online rebuild leaves free for other writes, and for the WAL of its own steps.
    package var rebuildReserve: Int64 = 16 << 20

    /// A transaction that writes one of these tables is a migration.
    package var versionTables = [
        "__diesel_schema_migrations", "__EFMigrationsHistory", "_prisma_migrations", "_sqlx_migrations", "alembic_version",
        "databasechangelog", "django_migrations", "flyway_schema_history", "goose_db_version", "knex_migrations", "migrations",
        "schema_migrations", "SequelizeMeta",
    ]
    /// A migration fails if a host does not answer its request for the lease.
    package var requiresAllHosts = false
    /// Set only by the simulator.
    package var mutant: Mutant?

    /// A guard that is switched off, under the name of its `HostMutant`.
    package enum Mutant: String, Sendable {
        case unseenWritesIgnored = "unseen-writes-ignored"
        case definitionsLag = "definitions-lag"
        case readsUnwatched = "reads-unwatched"
        case rewritesUnwatched = "rewrites-unwatched"
        case rivalsIgnored = "rivals-ignored"
        case archivesTrusted = "archives-trusted"
        case rebuildsPostponed = "rebuilds-postponed"
    }

    package init(isEnabled: Bool = false) { self.isEnabled = isEnabled }
}
