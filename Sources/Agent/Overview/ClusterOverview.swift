import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// One node's view of the cluster: the document behind `GET /v1/cluster`, the cluster page and `patina status`.
/// `docs/guides/cluster-status.md` describes its fields.
struct ClusterOverview: Sendable {
    enum Limits {
        /// How many of the largest tables and the most expensive subscriptions are listed. All are counted.
        static let tables = 500
        static let subscriptions = 100
        /// The maximum length of a statement, a row's key or a service's name.
        static let text = 1_000
    }

    /// Milliseconds since 1970.
    let time: Int64
    let status: TelemetrySnapshot
    var unapplied: [JSONValue]?
    var certificates: [CertificateExpiry] = []
    /// When the last audit pass finished, in milliseconds since 1970.
    var lastAudit: Int64?
    /// These two are nil if they were not collected, or not in time.
    var services: ServiceSummary?
    var rollout: RolloutSummary?

    /// The unredacted document, for the admin socket and for clients that may read all tables.
    var json: JSONValue { json(for: .everything) }

    /// Keys, values and queries are null unless the token may read their tables.
    func json(for rights: Rights) -> JSONValue {
        let hosts = OverviewHost.all(status.hosts, ownProblems: status.healthProblems)
        let statistics: JSONValue = status.database.map { database($0, rights) } ?? .null
        let copy: JSONValue = status.copy.map(Self.describe) ?? .null
        let catalog: JSONValue = services?.json(for: rights) ?? .null
        let schema: JSONValue = rollout?.json(for: rights) ?? .null
        return .members(
            ("time", .integer(time)), ("self", .string(status.actor.description)),
            ("health", .string(max(.ok, hosts.map(\.health).max() ?? .ok).rawValue)),
            ("attention", .array(ProblemGroup.all(hosts).map(\.json))), ("hosts", .array(hosts.map(\.json))),
            ("lag", LagMatrix(hosts).json),
            ("problems", .array(status.healthProblems.map(JSONValue.healthProblem))),
            ("database", statistics),
            ("unapplied", waiting(rights)), ("audit", audit(rights)), ("certificates", .array(certificates.map(Self.describe))),
            ("copy", copy), ("services", catalog), ("schema", schema))
    }

    private func database(_ reading: DatabaseStatistics, _ rights: Rights) -> JSONValue {
        let tables = reading.tables.sorted { ($1.bytes ?? 0, $0.name) < ($0.bytes ?? 0, $1.name) }.prefix(Limits.tables)
        return .members(
            ("bytes", .unsigned(reading.databaseBytes)), ("log_bytes", .unsigned(reading.logBytes)),
            ("table_count", .integer(Int64(reading.tables.count))), ("tables", .array(tables.map(Self.describe))),
            ("subscription_count", .integer(Int64(reading.subscriptions.count))),
            ("subscriptions", .array(reading.subscriptions.prefix(Limits.subscriptions).map { Self.describe($0, rights) })))
    }

    private func waiting(_ rights: Rights) -> JSONValue {
        .members(
            ("waiting_versions", .integer(Int64(status.waitingVersions))), ("refused", .integer(Int64(status.heldValues))),
            ("groups", unapplied.map { groups in .array(groups.map { Self.describe(group: $0, rights) }) } ?? .null))
    }

    private func audit(_ rights: Rights) -> JSONValue {
        let audit = status.audit
        let open = audit.unresolved.map { finding in
            JSONValue.members(
                ("table", .string(finding.table)), ("key", rights.seesRows(of: finding.table) ? Self.short(finding.keyText) : .null),
                ("cause", .string(finding.cause.rawValue)))
        }
        return .members(
            ("rows", .unsigned(audit.rows)), ("passes", .unsigned(audit.passes)), ("last_pass", .maybe(lastAudit)),
            ("mended", .unsigned(audit.repaired)), ("not_mended", .unsigned(audit.refused)),
            ("mended_elsewhere", .unsigned(audit.elsewhere)), ("left", .unsigned(audit.left)), ("open", .array(open)))
    }

    private static func describe(_ table: DatabaseStatistics.Table) -> JSONValue {
        .members(
            ("name", .string(table.name)), ("rows", .maybe(table.rows)), ("bytes", .maybe(table.bytes)),
            ("changes", .unsigned(table.changes)), ("changes_per_second", .real(table.changesPerSecond)),
            ("last_writer", .maybe(table.lastWriter?.description)), ("last_written", .maybe(table.lastWritten)))
    }

    /// A reason is an error message of SQLite, which may quote the value or the table's definition.
    private static func describe(group: JSONValue, _ rights: Rights) -> JSONValue {
        guard case .object(let members) = group, let table = group["table"]?.string, !rights.seesRows(of: table) else { return group }
        return .object(members.map { ["table", "column", "count", "bytes"].contains($0.key) ? $0 : JSONValue.Member($0.key, .null) })
    }

    private static func describe(_ subscription: DatabaseStatistics.Subscription, _ rights: Rights) -> JSONValue {
        let isShown = rights.readsEverything || !subscription.tables.isEmpty && subscription.tables.allSatisfy(rights.mayRead)
        return .members(
            ("id", .string(subscription.id)), ("sql", isShown ? short(subscription.sql) : .null),
            ("listeners", .integer(Int64(subscription.listeners))),
            ("rows", .unsigned(subscription.rows)), ("cost_seconds", .inSeconds(subscription.cost)),
            ("backlog", .unsigned(subscription.backlog)), ("stalled_seconds", .inSeconds(subscription.stalled)))
    }

    private static func describe(_ certificate: CertificateExpiry) -> JSONValue {
        .members(("key", .string(certificate.key)), ("path", .string(certificate.path)), ("ends", .integer(certificate.end &* 1_000)))
    }

    private static func describe(_ copy: SnapshotDownload) -> JSONValue {
        .members(
            ("from", .string(copy.sender.description)), ("bytes", .unsigned(copy.bytes)), ("database_bytes", .unsigned(copy.databaseBytes)),
            ("installing", .boolean(copy.isInstalling)))
    }

    static func short(_ text: String) -> JSONValue {
        let beginning = text.prefix(Limits.text)
        return .string(beginning.endIndex == text.endIndex ? text : String(beginning) + "…")
    }
}

extension Rights {
    fileprivate func seesRows(of table: String) -> Bool { readsEverything || mayRead(table) }
}
