import PatinaAccess
import PatinaJSON
import PatinaProtocol

/// A member with its health, which the cluster page and the commands share.
struct OverviewHost: Sendable {
    /// A host's health, in ascending order of urgency.
    enum Health: String, CaseIterable, Comparable {
        /// See `HostFate.isGone`.
        case gone
        case ok, warning, critical

        static func < (left: Health, right: Health) -> Bool { left.rank < right.rank }

        private var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }

    let report: HostReport
    /// The problems that the host has reported, without "a member is down". Every host reports that one, so it is shown once, at the member
    /// that is down.
    let healthProblems: [HealthProblem]

    var fate: HostFate { report.fate }
    var member: Member { report.member.member }
    /// The host has failed to respond, and that deserves a warning. An ephemeral host is expected to disappear.
    var isSuspect: Bool { fate == .suspect && !member.attributes.isEphemeral }
    var region: String { member.attributes.region ?? "" }

    /// The display name.
    var label: String { member.attributes.host ?? "\(member.record.address)" }

    /// Each host applies its own configured threshold.
    var isBehind: Bool {
        member.state.isPresent && !report.isRemoved
            && (report.condition?.hasCaughtUp == false || healthProblems.contains { $0.kind == .behind })
    }

    var health: Health {
        if fate.isGone { return .gone }
        if fate == .down || healthProblems.contains(where: { $0.kind == .cutOff }) { return .critical }
        return isSuspect || fate == .unheard || isBehind || !healthProblems.isEmpty ? .warning : .ok
    }

    /// The members of this cluster, sorted by region and name.
    ///
    /// - Parameter ownProblems: this host's complete problems, because the gossiped report may be truncated.
    static func all(_ reports: [HostReport], ownProblems: [HealthProblem]?) -> [OverviewHost] {
        let reports = reports.filter { $0.member.standing == .remembered || $0.member.standing == .unheard }
        let isAnyDown = reports.contains { $0.fate == .down || $0.fate == .unheard }
        let hosts = reports.map { report in
            let all = (report.isSelf ? ownProblems : nil) ?? report.condition?.healthProblems ?? []
            var healthProblems = all.filter { $0.kind != .cutOff || !report.isSelf && !isAnyDown }
            // A node that has just started has obstacles that do not count as a health problem yet.
            if all.contains(where: { $0.kind == .cutOff }) {
                healthProblems += report.obstacles.map { text in all.first { $0.text == text } ?? HealthProblem(.cutOff, text) }
            }
            return OverviewHost(report: report, healthProblems: healthProblems)
        }
        // Shorter names first, so that host-9 sorts before host-10.
        return hosts.map { (key: ($0.region, $0.label.utf8.count, $0.label, $0.member.record.actor), host: $0) }
            .sorted { $0.key < $1.key }.map(\.host)
    }

    /// An element of `hosts` in `docs/guides/cluster-status.md`. The order of the first eight fields is fixed, because scripts read them as
    /// CSV.
    var json: JSONValue {
        let condition = report.condition
        let build = condition?.build ?? ""
        // Lags by origin are fetched on request, and may be available when the health report has none.
        let lag = condition?.lag99 ?? report.lags.map(\.percentile99).max()
        return .members(
            ("id", .string(member.record.actor.description)), ("name", .maybe(member.attributes.host)),
            ("region", .maybe(member.attributes.region)), ("address", .string("\(member.record.address)")), ("state", .string(state)),
            ("since", .maybe(report.member.since)), ("rtt_ms", member.roundTrip.map(JSONValue.milliseconds) ?? .null),
            ("self", .boolean(report.isSelf)), ("health", .string(health.rawValue)), ("last_heard", .maybe(report.lastHeard)),
            ("told_at", .maybe(report.reportedAt)), ("build", build.isEmpty ? .null : .string(build)),
            ("caught_up", condition.map { .boolean($0.hasCaughtUp) } ?? .null), ("behind_seconds", .inSeconds(condition?.behind)),
            ("missing_versions", .maybe(condition?.missingVersions)), ("p99_lag", .inSeconds(lag)),
            ("disk_free_bytes", .maybe(condition?.freeBytes)), ("problems", .array(healthProblems.map(JSONValue.healthProblem))),
            ("ephemeral", .boolean(member.attributes.isEphemeral)), ("schema", .maybe(SchemaDrift.hash(of: condition?.schema))))
    }

    private var state: String {
        switch member.state {
        case .alive: "alive"
        case .suspect: "suspect"
        case .down: "down"
        case .left: "left"
        }
    }
}

/// Constructors of JSON values that map nil to null.
extension JSONValue {
    static func maybe(_ text: String?) -> JSONValue { text.map(JSONValue.string) ?? .null }
    static func maybe(_ number: Int64?) -> JSONValue { number.map(JSONValue.integer) ?? .null }
    static func maybe(_ number: UInt64?) -> JSONValue { number.map(JSONValue.unsigned) ?? .null }

    /// A duration in seconds, to the microsecond.
    static func inSeconds(_ duration: Duration?) -> JSONValue { duration.map { .real(Double($0.nanoseconds / 1_000) / 1e6) } ?? .null }

    static func healthProblem(_ healthProblem: HealthProblem) -> JSONValue {
        .members(
            ("kind", .string(healthProblem.kind.rawValue)), ("text", .string(healthProblem.text)), ("since", .maybe(healthProblem.since)))
    }
}
