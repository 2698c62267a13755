import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// The document behind `patina schema status`: this node's schema history, combined with what each host has reported about its tables.
struct SchemaRollout {
    /// Changes that are in force everywhere are listed only if they are among this many newest.
    private static let recentLimit = 5
    /// The most hosts that are listed for one change. All are counted.
    private static let hostLimit = 20

    private let state: SchemaState
    private let hosts: [OverviewHost]
    /// Nil if they were not searched for.
    var violations: [JSONValue]?

    init(_ state: SchemaState, hosts: [OverviewHost]) {
        self.state = state
        self.hosts = hosts.filter { !$0.fate.isGone }
    }

    /// All changes, oldest first.
    var history: [JSONValue] {
        let lost = Dictionary(state.status.lost.map { ($0.changeID, $0.reason) }) { first, _ in first }
        return state.history.map { .object(Self.describe($0) + [JSONValue.Member("lost", .maybe(lost[$0.id]))]) }
    }

    var json: JSONValue {
        let changes = changes
        let hashes = Set(hosts.map { $0.report.condition?.schema?.digest })
        let isComplete = hashes.count == 1 && !hashes.contains(nil) && changes.allSatisfy { $0["waiting_count"] == .integer(0) }
        let statements = Dictionary(state.history.map { ($0.id, $0.statement) }) { first, _ in first }
        let lost = state.status.lost.map { change -> JSONValue in
            .members(
                ("id", .string(change.changeID)), ("table", .string(change.table)), ("statement", .maybe(statements[change.changeID])),
                ("reason", .string(change.reason)))
        }
        let dropped = state.status.dropped.map { object -> JSONValue in
            .members(
                ("table", .string(object.table)), ("column", .maybe(object.column)), ("dropped", .integer(object.droppedAt)),
                ("expires", .integer(object.expiresAt)))
        }
        return .members(
            ("shared", .boolean(state.status.isShared)), ("configured", .string(state.isEnabled ? "shared" : "files")),
            ("complete", .boolean(isComplete)), ("refusal", .maybe(state.refusal)), ("hosts", .array(hosts.map(Self.describe))),
            ("changes", .array(changes)), ("lost", .array(lost)), ("dropped", .array(dropped)),
            ("undeclared", .strings(state.status.undeclared)), ("violations", violations.map(JSONValue.array) ?? .null))
    }

    private var changes: [JSONValue] {
        let tags = state.history.map { SchemaHealth.tag($0.id) }
        var (listed, counts) = ([[JSONValue]](repeating: [], count: tags.count), [Int](repeating: 0, count: tags.count))
        let labels = Dictionary(hosts.map { ($0.label, 1) }, uniquingKeysWith: +)
        for host in hosts {
            let name = labels[host.label] == 1 ? host.label : "\(host.label) at \(host.member.record.address)"
            let schema = host.report.condition?.schema
            let received = schema?.received(tags) ?? tags.map { _ in nil }
            for (index, entry) in state.history.enumerated() {
                guard let (word, reason) = Self.obstacle(to: entry, at: host, isReceived: received[index]) else { continue }
                counts[index] += 1
                guard counts[index] <= Self.hostLimit else { continue }
                listed[index].append(.members(("name", .string(name)), ("state", .string(word)), ("reason", .string(reason))))
            }
        }
        return tags.indices.filter { counts[$0] > 0 || $0 >= tags.count - Self.recentLimit }.map { index in
            let progress: [JSONValue.Member] = [
                .init("in_force_count", .integer(Int64(hosts.count - counts[index]))),
                .init("waiting_count", .integer(Int64(counts[index]))), .init("waiting", .array(listed[index])),
            ]
            return .object(Self.describe(state.history[index]) + progress)
        }
    }

    /// Why a change is not known to be in force at a host; nil if it is in force.
    private static func obstacle(to entry: SchemaHistoryEntry, at host: OverviewHost, isReceived: Bool?) -> (String, String)? {
        guard isReceived == true, let schema = host.report.condition?.schema else {
            if !host.member.state.isPresent { return ("down", "the host is down, and applies the change when it returns") }
            if isReceived == false { return ("not_received", "the host has not reported receiving the change") }
            let isOlder = host.report.condition != nil && host.report.condition?.schema == nil
            return ("unknown", isOlder ? "the host runs a release before 0.5.0" : "the host's last report does not cover this change")
        }
        guard schema.waitCount > 0 else { return nil }
        let tables = entry.tables.map(SchemaHealth.tag)
        if let wait = schema.waits.first(where: { tables.contains($0.table) }) {
            return UInt64(clamping: entry.milliseconds) < wait.since ? nil : (wait.hasFailed ? "failed" : "applying", wait.reason)
        }
        return schema.waitCount > schema.waits.count ? ("unknown", "the host is changing \(schema.waitCount) tables") : nil
    }

    private static func describe(_ entry: SchemaHistoryEntry) -> [JSONValue.Member] {
        [
            .init("id", .string(entry.id)), .init("time", .integer(entry.milliseconds)), .init("author", .string(entry.author)),
            .init("statement", .string(entry.statement)),
        ]
    }

    private static func describe(_ host: OverviewHost) -> JSONValue {
        let schema = host.report.condition?.schema
        return .members(
            ("id", .string(host.member.record.actor.description)), ("name", .string(host.label)),
            ("address", .string("\(host.member.record.address)")), ("self", .boolean(host.report.isSelf)),
            ("running", .boolean(host.member.state.isPresent)), ("configured", .maybe(schema.map { $0.isShared ? "shared" : "files" })),
            ("schema", .maybe(SchemaDrift.hash(of: schema))), ("waiting_tables", .maybe(schema?.waitCount)))
    }
}

extension JSONValue {
    static func strings(_ texts: [String]) -> JSONValue { .array(texts.map { .string($0) }) }
}
