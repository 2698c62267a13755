import PatinaAccess
import PatinaJSON
import PatinaProtocol

/// One category of cluster problems for the status output, with the affected hosts and advice.
struct ProblemGroup: Sendable {
    /// The maximum number of items listed per category. The rest are only counted.
    static let itemLimit = 20

    struct Item: Sendable {
        let host: OverviewHost
        /// Milliseconds since 1970.
        var since: Int64?
        /// The host's own message, which includes advice.
        var text: String?
    }

    /// A `HealthProblem.Kind`, or `down`, `suspect` or `unheard`.
    let kind: String
    let title: String
    var health = OverviewHost.Health.warning
    /// The advice for items that have no message of their own.
    var advice: String?
    /// The worst first.
    let items: [Item]

    /// The most urgent first; empty if the cluster is healthy.
    static func all(_ hosts: [OverviewHost]) -> [ProblemGroup] {
        let present = hosts.filter(\.member.state.isPresent)
        func reported(_ kind: HealthProblem.Kind) -> ProblemGroup {
            let items = present.flatMap { host in
                host.healthProblems.filter { $0.kind == kind }.map { Item(host: host, since: $0.since, text: $0.text) }
            }
            let isRemoved = kind == .cutOff && present.contains(where: \.report.isRemoved)
            return ProblemGroup(
                kind: kind.rawValue, title: isRemoved ? "Removed from the cluster" : title(of: kind),
                health: kind == .cutOff ? .critical : .warning,
                items: items.filter(\.host.report.isSelf) + items.filter { !$0.host.report.isSelf })
        }
        func latestFirst(_ hosts: [OverviewHost]) -> [Item] {
            hosts.map { Item(host: $0, since: $0.report.member.since) }.sorted { $0.since ?? 0 > $1.since ?? 0 }
        }
        // A removal cannot be undone, and a host that is cut off sees all others as down.
        let isAlone = present.allSatisfy(\.report.isSelf)
        let caution = isAlone ? " This host reaches no other, so first check that it is not the one that is cut off." : ""
        let down = ProblemGroup(
            kind: "down", title: "Down", health: .critical,
            advice: "Check that the machine and the agent are running (`systemctl status patina`), and that UDP reaches its address. "
                + "It catches up automatically when it returns. If it is gone for good, run `patina cluster remove NAME`." + caution,
            items: latestFirst(hosts.filter { $0.fate == .down }))
        let suspect = ProblemGroup(
            kind: "suspect", title: "Not responding",
            advice: "It is declared down unless it responds within a few seconds. If this happens often, check its load and packet loss.",
            items: latestFirst(hosts.filter(\.isSuspect)))
        let unheard = ProblemGroup(
            kind: "unheard", title: "Not seen since this agent started",
            advice: "This host was a member before the agent restarted. It is declared down unless it responds within 30 seconds.",
            items: latestFirst(hosts.filter { $0.fate == .unheard }))
        let others = HealthProblem.Kind.allCases.filter { $0 != .cutOff && $0 != .behind }.map(reported)
        return ([reported(.cutOff), down, behind(present), suspect, unheard] + others).filter { !$0.items.isEmpty }
    }

    private static func behind(_ hosts: [OverviewHost]) -> ProblemGroup {
        let items = hosts.filter(\.isBehind).map { host -> Item in
            let healthProblem = host.healthProblems.first { $0.kind == .behind }
            return Item(host: host, since: healthProblem?.since, text: healthProblem?.text)
        }
        func lag(_ item: Item) -> Duration { item.host.report.condition?.behind ?? .zero }
        return ProblemGroup(
            kind: HealthProblem.Kind.behind.rawValue, title: title(of: .behind),
            advice: "Its data is stale: route readers elsewhere until it has caught up, which is automatic. If its backlog does not "
                + "shrink, check its disk, load and network.",
            items: items.sorted { lag($0) > lag($1) })
    }

    private static func title(of kind: HealthProblem.Kind) -> String {
        let titles: [HealthProblem.Kind: String] = [
            .certificate: "Certificates", .disk: "Disks", .clock: "Clocks", .cutOff: "Partitioned", .behind: "Behind",
            .growingTable: "Growing tables", .slowSubscriber: "Slow subscribers", .unapplied: "Schema mismatch: unapplied changes",
            .differingRows: "Divergent rows",
        ]
        return titles[kind] ?? "Other problems"
    }

    var json: JSONValue {
        let named = items.prefix(Self.itemLimit).map { item in
            JSONValue.members(
                ("host", .string(item.host.member.record.actor.description)), ("name", .string(item.host.label)),
                ("since", .maybe(item.since)), ("text", .maybe(item.text)))
        }
        return .members(
            ("kind", .string(kind)), ("title", .string(title)), ("health", .string(health.rawValue)),
            ("count", .integer(Int64(items.count))), ("advice", .maybe(advice)), ("items", .array(named)))
    }
}
