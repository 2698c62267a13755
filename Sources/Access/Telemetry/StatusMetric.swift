import PatinaJSON
import PatinaProtocol

/// The declaration of one value that an agent reports about itself. `/v1/status`, `/v1/health`, the admin socket, Prometheus and the table
/// in `docs/reference/http-api.md` all take its name, unit, meaning and value from here.
///
/// To add one, add a field to `TelemetrySnapshot` and an entry to `status`.
public struct StatusMetric: Sendable {
    public enum Kind: String, Sendable {
        /// A current value.
        case gauge
        /// A total since the node started.
        case counter
    }

    public enum Unit: String, Sendable {
        case number, bytes, seconds
        case truth = "true or false"
    }

    /// Lower case. In JSON, the part before a dot becomes a nested object.
    public let name: String
    public let kind: Kind
    public let unit: Unit
    /// The help text, without a final period.
    public let meaning: String
    /// Replaces `meaning` for Prometheus, which has neither Booleans nor null.
    public let prometheusHelp: String?
    /// A number, a Boolean, or null if unknown.
    public let value: @Sendable (TelemetrySnapshot) -> JSONValue

    private init(
        _ name: String, _ kind: Kind = .gauge, _ unit: Unit, _ meaning: String, prometheusHelp: String? = nil,
        value: @escaping @Sendable (TelemetrySnapshot) -> JSONValue
    ) {
        self.name = name
        self.kind = kind
        self.unit = unit
        self.meaning = meaning
        self.prometheusHelp = prometheusHelp
        self.value = value
    }

    private init(_ name: String, _ kind: Kind = .gauge, _ meaning: String, count: @escaping @Sendable (TelemetrySnapshot) -> UInt64) {
        self.init(name, kind, .number, meaning) { .unsigned(count($0)) }
    }

    /// The value, keyed by the last component of its name.
    public func member(of status: TelemetrySnapshot) -> JSONValue.Member {
        JSONValue.Member(String(name.split(separator: ".").last ?? ""), value(status))
    }

    /// The values as JSON members, in the given order.
    public static func members(_ measures: [StatusMetric], of status: TelemetrySnapshot) -> [JSONValue.Member] {
        var members: [JSONValue.Member] = []
        var rest = measures[...]
        while let first = rest.first {
            guard let point = first.name.firstIndex(of: ".") else {
                members.append(rest.removeFirst().member(of: status))
                continue
            }
            let group = rest.prefix { $0.name.hasPrefix(first.name[...point]) }
            members.append(JSONValue.Member(String(first.name[..<point]), .object(group.map { $0.member(of: status) })))
            rest = rest.dropFirst(group.count)
        }
        return members
    }
}

extension StatusMetric {
    public static let all = status + [auditRepairedElsewhere, auditLeft]

    /// The fields of `/v1/status`, in order.
    public static let status = [
        members, caughtUp, gaps, partial, queue, unapplied, waitingForSchema, lag, auditRows, auditPasses, auditRepaired, auditNotRepaired,
        auditOpen, diskFree, rawBytes, sentBytes, dictionaries, unread,
    ]

    /// The fields of `patina cluster audit`.
    public static let audit = [members, auditRows, auditPasses, auditRepaired, auditNotRepaired, auditRepairedElsewhere, auditLeft]

    /// The fields of `/v1/health`, starting with Corrosion's.
    public static let health = [gaps, members, lag, queue, unapplied, waitingForSchema]

    static let members = StatusMetric("members", .gauge, "members that are alive or suspected, including this node") {
        UInt64(clamping: $0.aliveMembers)
    }
    static let caughtUp = StatusMetric(
        "caught_up", .gauge, .truth,
        "the node has received everything its peers had when it started; false while it knows of peers but has reached none, "
            + "even if it is ready",
        prometheusHelp: "1 when the node has received everything its peers had when it started; 0 while it knows of peers but has "
            + "reached none, even if it is ready"
    ) { .boolean($0.hasCaughtUp) }
    static let gaps = StatusMetric("gaps", .gauge, "versions that are known to exist but have not been received") { $0.gaps }
    static let partial = StatusMetric("partial", .gauge, "versions that have been partly received") { status in
        status.progress.reduce(0) { $0 + UInt64($1.partials.count) }
    }
    static let queue = StatusMetric("queue_size", .gauge, "remote changes queued for merging") {
        UInt64(clamping: $0.queueLength)
    }
    static let unapplied = StatusMetric(
        "unapplied", .gauge, "remote values and rows that the local schema rejects; `patina debug db waiting FILE` lists them"
    ) { UInt64(clamping: $0.heldValues) }
    public static let waitingForSchema = StatusMetric(
        "waiting_for_schema", .gauge, "versions deferred because the local schema lacks a table or column"
    ) { UInt64(clamping: $0.waitingVersions) }
    /// Never null, because typed clients reject that.
    static let lag = StatusMetric(
        "p99_lag", .gauge, .seconds,
        "99th percentile of replication lag over the last two minutes, or how long the oldest missing change has been missing if "
            + "that is longer; 0 without either"
    ) { .real($0.lagSeconds) }
    static let auditRows = StatusMetric("audit.rows", .counter, "rows compared with other nodes by audits") {
        $0.audit.rows
    }
    static let auditPasses = StatusMetric("audit.passes", .counter, "completed audit passes") { $0.audit.passes }
    static let auditRepaired = StatusMetric("audit.mended", .counter, "divergent rows repaired on this node") { $0.audit.repaired }
    static let auditNotRepaired = StatusMetric("audit.not_mended", .counter, "divergent rows that could not be repaired on this node") {
        $0.audit.refused
    }
    static let auditRepairedElsewhere = StatusMetric(
        "audit.mended_elsewhere", .counter, "rows in which another node differs from the majority"
    ) {
        $0.audit.elsewhere
    }
    static let auditLeft = StatusMetric("audit.left", .gauge, "divergent rows left for the next audit pass") { $0.audit.left }
    static let auditOpen = StatusMetric("audit.open", .gauge, "divergent rows that the audit could not decide or repair") {
        UInt64($0.audit.unresolved.count)
    }
    static let diskFree = StatusMetric(
        "disk_free_bytes", .gauge, .bytes, "free space on the database's disk; null if unknown",
        prometheusHelp: "free space on the database's disk; absent if unknown"
    ) {
        $0.freeBytes.map { .unsigned($0) } ?? .null
    }
    static let rawBytes = StatusMetric(
        "compression.raw_bytes", .counter, .bytes,
        "broadcast and sync traffic before compression; 0 unless this node [compresses](../guides/slow-links.md#compression)"
    ) { .unsigned($0.compression.rawBytes) }
    static let sentBytes = StatusMetric(
        "compression.sent_bytes", .counter, .bytes, "broadcast and sync traffic after compression, including dictionaries"
    ) {
        .unsigned($0.compression.sentBytes)
    }
    static let dictionaries = StatusMetric("compression.dictionaries", .gauge, "compression dictionaries loaded on this node") {
        $0.compression.dictionaries
    }
    static let unread = StatusMetric(
        "compression.unread", .counter, "compressed messages and sessions that were malformed or needed a missing dictionary"
    ) { $0.compression.unread }

    /// The table of `docs/reference/http-api.md`.
    package static var table: String {
        let rows = all.map { measure in
            let places = [("status", status), ("health", health), ("audit", audit)].filter { $0.1.contains { $0.name == measure.name } }
            let reported = places.map(\.0).joined(separator: ", ")
            return "| `\(measure.name)` | \(measure.kind) | \(measure.unit.rawValue) | \(reported) | \(measure.meaning) |\n"
        }
        return "| name | kind | unit | reported by | meaning |\n|---|---|---|---|---|\n" + rows.joined()
    }
}
