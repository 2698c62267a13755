import PatinaJSON
import PatinaProtocol

/// A number that a running agent tells of itself, declared once: `/v1/status`, `/v1/health`, the admin socket and the table in
/// `docs/reference/http-api.md` take name, unit, meaning and value from here. A new one is a field of `TelemetrySnapshot` and an entry of
/// `status`.
public struct StatusMetric: Sendable {
    public enum Kind: String, Sendable {
        /// How things are now.
        case gauge
        /// Since the start; only grows.
        case counter
    }

    public enum Unit: String, Sendable {
        case number, bytes, seconds
        case truth = "true or false"
    }

    /// Words in lower case; in JSON, what stands before a point is an object of its own.
    public let name: String
    public let kind: Kind
    public let unit: Unit
    /// A sentence without its full stop.
    public let meaning: String
    /// A number, a truth, or null where nobody knows.
    public let value: @Sendable (TelemetrySnapshot) -> JSONValue

    private init(
        _ name: String, _ kind: Kind = .gauge, _ unit: Unit, _ meaning: String, value: @escaping @Sendable (TelemetrySnapshot) -> JSONValue
    ) {
        self.name = name
        self.kind = kind
        self.unit = unit
        self.meaning = meaning
        self.value = value
    }

    private init(_ name: String, _ kind: Kind = .gauge, _ meaning: String, count: @escaping @Sendable (TelemetrySnapshot) -> UInt64) {
        self.init(name, kind, .number, meaning) { .unsigned(count($0)) }
    }

    /// The value under the last word of its name.
    public func member(of status: TelemetrySnapshot) -> JSONValue.Member {
        JSONValue.Member(String(name.split(separator: ".").last ?? ""), value(status))
    }

    /// The values under their names, in this order.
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
    public static let all = status + [auditMendedElsewhere, auditLeft]

    /// Those of `/v1/status`, in its order.
    public static let status = [
        members, caughtUp, gaps, partial, queue, unapplied, waitingForSchema, lag, auditRows, auditPasses, auditMended, auditNotMended,
        auditOpen, diskFree, rawBytes, sentBytes, dictionaries, unread,
    ]

    /// Those of `patina cluster audit`.
    public static let audit = [members, auditRows, auditPasses, auditMended, auditNotMended, auditMendedElsewhere, auditLeft]

    /// Those of `/v1/health`, which begins as Corrosion's does.
    public static let health = [gaps, members, lag, queue, unapplied, waitingForSchema]

    static let members = StatusMetric("members", .gauge, "members that are alive or suspected, this node included") {
        UInt64(clamping: $0.aliveMembers)
    }
    static let caughtUp = StatusMetric(
        "caught_up", .gauge, .truth,
        "the node has what its peers knew when it started; false while it has met nobody although it knows of others, also when it is ready"
    ) { .boolean($0.hasCaughtUp) }
    static let gaps = StatusMetric("gaps", .gauge, "versions that are known of and not here") { $0.gaps }
    static let partial = StatusMetric("partial", .gauge, "versions that are here in part") { status in
        status.progress.reduce(0) { $0 + UInt64($1.partials.count) }
    }
    static let queue = StatusMetric("queue_size", .gauge, "changes of other nodes that wait for the database") {
        UInt64(clamping: $0.queueLength)
    }
    static let unapplied = StatusMetric(
        "unapplied", .gauge, "values and rows of other nodes that no table here takes as they are; `patina db waiting FILE` lists them"
    ) { UInt64(clamping: $0.heldValues) }
    public static let waitingForSchema = StatusMetric(
        "waiting_for_schema", .gauge, "versions that wait for a table or column that is not in the schema here yet"
    ) { UInt64(clamping: $0.waitingVersions) }
    /// Never null, which typed clients refuse.
    static let lag = StatusMetric(
        "p99_lag", .gauge, .seconds,
        "how long the changes of other nodes took to get here: 99 of 100 of the last two minutes; 0 when there were none"
    ) { .real($0.lagSeconds) }
    static let auditRows = StatusMetric("audit.rows", .counter, "rows that were compared with those of other nodes") {
        $0.audit.rows
    }
    static let auditPasses = StatusMetric("audit.passes", .counter, "comparisons that have come to their end") { $0.audit.passes }
    static let auditMended = StatusMetric("audit.mended", .counter, "rows that differed and were mended here") { $0.audit.repaired }
    static let auditNotMended = StatusMetric("audit.not_mended", .counter, "rows that were to be mended here, and could not be") {
        $0.audit.refused
    }
    static let auditMendedElsewhere = StatusMetric("audit.mended_elsewhere", .counter, "rows that another node has otherwise than most") {
        $0.audit.elsewhere
    }
    static let auditLeft = StatusMetric("audit.left", .gauge, "rows that differ, and are left to the next comparison") { $0.audit.left }
    static let auditOpen = StatusMetric("audit.open", .gauge, "rows that differ without anybody knowing which is right") {
        UInt64($0.audit.unresolved.count)
    }
    static let diskFree = StatusMetric("disk_free_bytes", .gauge, .bytes, "room on the disk of the database; null where nobody knows") {
        $0.freeBytes.map { .unsigned($0) } ?? .null
    }
    static let rawBytes = StatusMetric(
        "compression.raw_bytes", .counter, .bytes, "what broadcast and sync had to send; 0 unless this node [compresses](compression.md)"
    ) { .unsigned($0.compression.rawBytes) }
    static let sentBytes = StatusMetric("compression.sent_bytes", .counter, .bytes, "what was sent for that, dictionaries included") {
        .unsigned($0.compression.sentBytes)
    }
    static let dictionaries = StatusMetric("compression.dictionaries", .gauge, "dictionaries that this node has") {
        $0.compression.dictionaries
    }
    static let unread = StatusMetric(
        "compression.unread", .counter, "compressed messages and sessions that were malformed, or whose dictionary was not here"
    ) { $0.compression.unread }

    /// The table of `docs/reference/http-api.md`.
    package static var table: String {
        let rows = all.map { measure in
            let places = [("status", status), ("health", health), ("audit", audit)].filter { $0.1.contains { $0.name == measure.name } }
            let told = places.map(\.0).joined(separator: ", ")
            return "| `\(measure.name)` | \(measure.kind) | \(measure.unit.rawValue) | \(told) | \(measure.meaning) |\n"
        }
        return "| name | kind | unit | told by | meaning |\n|---|---|---|---|---|\n" + rows.joined()
    }
}
