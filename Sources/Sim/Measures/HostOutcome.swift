import PatinaProtocol

/// What happened on the hosts of a scenario with an agent's defaults.
package struct HostOutcome: Sendable {
    package var readyProcesses: UInt64 = 0
    package var isolations: UInt64 = 0
    package var longHandovers: UInt64 = 0
    package var checkedReads: UInt64 = 0
    package var withheldGroups: UInt64 = 0
    package var confirmedPositions: UInt64 = 0
    package var refusedMigrations: UInt64 = 0
    package var migrationLeases: UInt64 = 0
    package var migrationRetries: UInt64 = 0
    package var unseenWrites: UInt64 = 0
    package var revertedColumns: UInt64 = 0
    package var serialRows: UInt64 = 0
    package var conflicts: UInt64 = 0
    package var splitTransactions: UInt64 = 0
    package var sharedSyncs: UInt64 = 0
    package var earlySyncs: UInt64 = 0
    package var restoredGroups: UInt64 = 0
    package var evictedLeases: UInt64 = 0
    package var reverts: UInt64 = 0
    package var purgedTables: UInt64 = 0
    package var keyPurges: UInt64 = 0
    package var identities: UInt64 = 0
    package var identityIssuers: UInt64 = 0
    package var retiredRanges: UInt64 = 0
    package var revokedTokens: UInt64 = 0
    package var collectors: UInt64 = 0
    package var reportedLosses: UInt64 = 0
    package var liveInstances: UInt64 = 0
    package var deadInstances: UInt64 = 0
    package var bridgedRestarts: UInt64 = 0
    package var watchedChanges: UInt64 = 0
    package var renewals: UInt64 = 0
    package var rotations: UInt64 = 0
    package var joins: UInt64 = 0
    package var refusedJoins: UInt64 = 0
    package var keptRevocations: UInt64 = 0
    package var rejoined: UInt64 = 0
    package var recovered: UInt64 = 0
    package var expiredMembers: UInt64 = 0
    package var destroyedVersions: UInt64 = 0
    package var retirements: UInt64 = 0

    package init() {}

    /// They are reported only if the scenario selects an agent's defaults.
    static let metrics: [MetricDefinition<RunMetrics>] = [
        metric("host.ready", "processes that became ready after they had caught up with a peer") { $0.readyProcesses },
        metric("host.isolations", "times that a host found itself isolated") { $0.isolations },
        metric("host.long_handovers", "complete handovers that began with more than 512 unconfirmed versions") { $0.longHandovers },
        metric("host.checked_reads", "reads during the run that were compared with the oracle") { $0.checkedReads },
        metric("host.withheld_groups", "catch-up groups whose overwritten versions a store left out") { $0.withheldGroups },
        metric("host.confirmed_positions", "transactions without a version that a peer confirmed") { $0.confirmedPositions },
        metric("host.refused_ddl", "transactions of DDL faults that found a host's DDL gate closed") { $0.refusedMigrations },
        metric("host.migration_leases", "migration leases that were granted") { $0.migrationLeases },
        metric("host.migration_retries", "migrations that met another one or unseen writes, and ran again") { $0.migrationRetries },
        metric("host.unseen_writes", "transactions that the hosts report as unseen by a drop at the end") { $0.unseenWrites },
        metric("host.reverted_columns", "drops of columns that `random-migration` reverted") { $0.revertedColumns },
        metric("host.serial_rows", "rows of `random-history` that were compared with SQLite") { $0.serialRows },
        metric("host.conflicts", "writes of workloads to a row whose previous write the host did not have") { $0.conflicts },
        metric("host.split_transactions", "transactions of more than one chunk") { $0.splitTransactions },
        metric("host.shared_syncs", "interactive transactions that shared the sync of an earlier one") { $0.sharedSyncs },
        metric("host.early_syncs", "syncs during which a later interactive transaction stayed open") { $0.earlySyncs },
        metric("host.restored_groups", "cancellations after which finished transactions had to be restored") { $0.restoredGroups },
        metric("host.evicted_leases", "interactive transactions that were rolled back because others waited") { $0.evictedLeases },
        metric("host.reverts", "drops of tables that were reverted") { $0.reverts },
        metric("host.purged_tables", "times that a host purged a dropped table") { $0.purgedTables },
        metric("host.key_purges", "transactions that purged deleted keys") { $0.keyPurges },
        metric("host.identities", "identity values that were issued") { $0.identities },
        metric("host.identity_issuers", "actors that have issued an identity value") { $0.identityIssuers },
        metric("host.retired_ranges", "identity ranges that the running hosts have retired at the end") { $0.retiredRanges },
        metric("host.revoked_tokens", "revocations of cluster tokens") { $0.revokedTokens },
        metric("host.collectors", "running hosts that have collected tombstones at the end") { $0.collectors },
        metric("host.reported_losses", "losses that a documented limit allows, and that a host's status reported") { $0.reportedLosses },
        metric("host.live_instances", "times that a host had to serve an instance") { $0.liveInstances },
        metric("host.dead_instances", "times that a host had to omit an instance") { $0.deadInstances },
        metric("host.bridged_restarts", "answers that depended on the instances of restarting hosts") { $0.bridgedRestarts },
        metric("host.watched_changes", "changed answers that a watcher behind a load balancer received") { $0.watchedChanges },
        metric("host.renewals", "certificates that signers renewed") { $0.renewals },
        metric("host.rotations", "CA rotations that completed") { $0.rotations },
        metric("host.joins", "new machines that joined with a token") { $0.joins },
        metric("host.refused_joins", "new machines whose token was refused") { $0.refusedJoins },
        metric("host.kept_revocations", "revocations that a starting host had stored, and its database had lost") { $0.keptRevocations },
        metric("host.rejoined", "hosts that ran with an expired certificate, and had to be members at the end") { $0.rejoined },
        metric("host.recovered", "hosts that acknowledged a write after the deadline of `checks.recovery`") { $0.recovered },
        metric("host.expired_members", "times that a host forgot an ephemeral member") { $0.expiredMembers },
        metric("host.destroyed_versions", "versions whose only copy was on a disk that a fault replaced") { $0.destroyedVersions },
        metric("host.retirements", "hosts that stopped for good after a complete handover") { $0.retirements },
    ]

    private static func metric(
        _ name: String, _ summary: String, _ count: @escaping @Sendable (HostOutcome) -> UInt64
    ) -> MetricDefinition<RunMetrics> {
        MetricDefinition(name, summary) { $0.hosts.map { Double(count($0)) } }
    }
}

/// The implicit checks of scenarios with an agent's defaults.
package enum HostCheck: String, CaseIterable, Sendable {
    case readiness = "a ready host has the data"
    case isolation = "an isolated host doubts"
    case handover = "a handover leaves nothing behind"
    case gate = "DDL waits for the cluster"
    case reverts = "no revert is purged"
    case keys = "no put is purged"
    case identities = "no identity is issued twice"
    case tokens = "revoked tokens stay revoked"
    case differences = "differences are reported"
    case firstWrites = "first writes wait for peers"
    case wholeTransactions = "reads show whole transactions"
    case positions = "a position covers what was seen"
    case liveInstances = "live instances are served"
    case deadInstances = "dead instances are not served"
    case watchers = "watchers miss no change"
    case mirrors = "the feed has no holes"
    case templates = "templates end at the current rows"
    case wholeMigrations = "reads show whole migrations"
    case migratedWrites = "migrations keep or report writes"
    case serialMigrations = "migrations are serial or reported"
    case caughtUpMigrations = "migrations wait for catch-up"
    case revertedValues = "a revert restores all values"
    case newDefinitions = "statements see new definitions"
    case revocations = "stored revocations hold"
    case removedSigners = "removed signers admit nobody"
    case signers = "only add-signer makes a signer"
    case rejoining = "admitted hosts rejoin"
    case syncedWrites = "no write is seen before its sync"
    case finishedTransactions = "a cancellation undoes only itself"
    case recovery = "every host recovers"
    case errors = "errors have a cause"
    case latestWrites = "latest writes win"
    case writtenValues = "reads show written values"
    case removedWrites = "a removed host changes nothing"

    /// What the check requires, and what its failure means.
    package var words: (holds: String, fails: String) {
        switch self {
        case .readiness: ("a host is ready only once it has what all others had", "a host was ready without data that all others had")
        case .isolation: ("a host that loses all peers at once doubts their failure", "an isolated host took its peers for dead")
        case .handover:
            ("a host that stops without a warning has each of its writes on a peer", "a host stopped silently with unsent writes")
        case .mirrors: ("a copy that follows the change feed equals its table", "a client of the change feed missed a change")
        case .templates: ("a template with no rendering due shows the current rows", "a template’s file stayed out of date")
        case .gate: ("only a host that knows the cluster’s schema accepts DDL", "a host accepted DDL before it had synced")
        case .reverts: ("a table whose drop is reverted in time keeps its rows", "a table was purged although its drop had been reverted")
        case .keys: ("a purge of deleted keys removes no put", "a purge removed an acknowledged put")
        case .identities: ("no two rows get the same identity value", "two rows got the same identity value")
        case .tokens: ("no host accepts a token whose revocation it has", "a revoked token was accepted")
        case .differences: ("hosts end with equal rows, or one reports that they may differ", "hosts differ and report that all is well")
        case .firstWrites: ("a new or restored host catches up before it writes", "a new or restored host wrote before it had caught up")
        case .wholeTransactions: ("a host’s rows are what its applied transactions produce", "a read showed a part of a transaction")
        case .positions:
            ("a transaction that changes nothing waits for what it saw", "a transaction that changed nothing did not wait for what it saw")
        case .liveInstances: ("every host serves each healthy instance that it can reach", "a healthy instance was not served")
        case .deadInstances: ("no host serves an unhealthy or unreachable instance", "a dead instance was served")
        case .watchers: ("a blocking query returns when its host has another answer", "a blocking query missed a change")
        case .wholeMigrations: ("a host shows a transaction’s DDL and its rows together", "a read showed a part of a migration")
        case .migratedWrites: ("an acknowledged write survives a migration, or is reported", "a migration lost a write in silence")
        case .serialMigrations:
            ("migrations give the rows of a serial run, or a host reports why not", "a migration’s result or its report was wrong")
        case .caughtUpMigrations: ("a host drops data only once it has caught up", "a host dropped data before it had caught up")
        case .revertedValues: ("a revert restores every value that the drop had seen", "a revert left values out")
        case .newDefinitions:
            ("a statement sees its transaction’s DDL, whatever the table’s size", "a statement saw a table’s old definition")
        case .revocations: ("a host never accepts a key or token whose revocation it has stored", "a host forgot a revocation")
        case .removedSigners: ("a removed signer admits no host after a restart", "a removed signer admitted a host")
        case .signers: ("only the hosts that an operator has chosen are signers", "a host became a signer without add-signer")
        case .syncedWrites: ("nobody learns of a local write before it is on disk", "a write was visible before its sync")
        case .finishedTransactions:
            ("a cancellation leaves other clients’ finished transactions intact", "a cancellation undid another client’s transaction")
        case .recovery: ("after the faults, every host is ready and healthy and accepts writes", "a host did not recover from the faults")
        case .errors: ("a host is unready or gives errors only because of a fault, and says so", "a host gave errors without a cause")
        case .latestWrites: ("the latest write of a row’s only writer wins", "a host’s earlier write undid its later one")
        case .writtenValues: ("a row has only values that a client wrote", "a row had a value that no client wrote")
        case .removedWrites: ("no member applies a write of a host that knows of its removal", "a removed host changed the cluster’s rows")
        case .rejoining: ("every admitted host rejoins by itself while a signer is left", "an admitted host stayed locked out")
        }
    }
}
