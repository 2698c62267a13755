import PatinaAccess
import PatinaJSON
import PatinaProtocol

/// One kind of thing that is wrong in the cluster, with the hosts that have it and what to do.
struct Attention: Sendable {
    /// Items of one kind that are named; the rest are counted.
    static let itemLimit = 20

    struct Item: Sendable {
        let host: OverviewHost
        /// Milliseconds since 1970.
        var since: Int64?
        /// In the host's own words, which say what to do.
        var text: String?
    }

    /// That of a `HealthProblem`, `down`, `suspect` or `unheard`.
    let kind: String
    let title: String
    var health = OverviewHost.Health.warning
    /// For items without words of their own.
    var advice: String?
    /// The worst first.
    let items: [Item]

    /// The most urgent first; none when all is well.
    static func all(_ hosts: [OverviewHost]) -> [Attention] {
        let present = hosts.filter(\.member.state.isPresent)
        func told(_ kind: HealthProblem.Kind) -> Attention {
            let items = present.flatMap { host in
                host.healthProblems.filter { $0.kind == kind }.map { Item(host: host, since: $0.since, text: $0.text) }
            }
            return Attention(
                kind: kind.rawValue, title: title(of: kind), health: kind == .cutOff ? .critical : .warning,
                items: items.filter(\.host.report.isSelf) + items.filter { !$0.host.report.isSelf })
        }
        func latestFirst(_ hosts: [OverviewHost]) -> [Item] {
            hosts.map { Item(host: $0, since: $0.report.member.since) }.sorted { $0.since ?? 0 > $1.since ?? 0 }
        }
        let down = Attention(
            kind: "down", title: "Down", health: .critical,
            advice: "Look whether the machine and its agent run (`systemctl status patina`), and whether UDP gets to its address. "
                + "It catches up by itself when it is back.", items: latestFirst(hosts.filter(\.isDown)))
        let suspect = Attention(
            kind: "suspect", title: "Not answering",
            advice: "It has some seconds to object. If that happens often, look at its load and at lost packets.",
            items: latestFirst(hosts.filter { $0.member.state == .suspect }))
        let unheard = Attention(
            kind: "unheard", title: "Not heard of since this agent started",
            advice: "Its last run knew this host. If it is meant to run, look at its agent and at UDP to its address. "
                + "If it was taken away meanwhile, nothing is to be done: it is forgotten after two days.",
            items: latestFirst(hosts.filter(\.isUnheard)))
        let others = HealthProblem.Kind.allCases.filter { $0 != .cutOff && $0 != .behind }.map(told)
        return ([told(.cutOff), down, behind(present), suspect, unheard] + others).filter { !$0.items.isEmpty }
    }

    private static func behind(_ hosts: [OverviewHost]) -> Attention {
        let items = hosts.filter(\.isBehind).map { host -> Item in
            let healthProblem = host.healthProblems.first { $0.kind == .behind }
            return Item(host: host, since: healthProblem?.since, text: healthProblem?.text)
        }
        func arrears(_ item: Item) -> Duration { item.host.report.condition?.behind ?? .zero }
        return Attention(
            kind: HealthProblem.Kind.behind.rawValue, title: title(of: .behind),
            advice: "Its answers are old: keep readers away until it has caught up, which it does by itself. "
                + "If what it lacks does not shrink, look at its disk, its load and its link.",
            items: items.sorted { arrears($0) > arrears($1) })
    }

    private static func title(of kind: HealthProblem.Kind) -> String {
        let titles: [HealthProblem.Kind: String] = [
            .certificate: "Certificates", .disk: "Disks", .clock: "Clocks", .cutOff: "Cut off", .behind: "Behind",
            .growingTable: "Growing tables", .slowSubscriber: "Slow subscribers", .unapplied: "Rows that no table takes",
            .differingRows: "Rows that differ",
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
