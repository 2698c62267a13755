import PatinaAgent
import PatinaCommandLine
import PatinaJSON
import PatinaStore

struct ClusterMembers: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "members", abstract: "Prints the members that the agent knows.",
        discussion: """
            A terminal, --json and --csv get all hosts, those that are down or have left included, with name, state and since when; a * \
            marks this one. Anything else gets a JSON object for each member that is there.

            Asks the agent on its admin socket, so it must run on this host.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(isInUsage: false) var format: FormatOptions

    func run() async throws {
        if format.form != nil {
            let answer = try await AdminAnswer(to: .allMembers, global, dialect: .patina)
            if answer.refusal == nil { return try answer.print(format) { format.csv ? Listing(records: $0) : Self.table(of: $0) } }
            Output.error("warning: this agent names only the members that are there; it is of an earlier build")
        }
        try await AdminAnswer(to: .members, global, dialect: format.dialect).print(format) { Listing(records: $0) }
    }

    /// Narrow enough for 80 columns: the beginning of an actor tells it from the others.
    private static func table(of members: [JSONValue]) -> Listing {
        let now = systemWallClock() / 1_000_000
        let rows = members.map { member -> [JSONValue] in
            let name = (member["name"]?.string ?? "") + (member["self"] == .boolean(true) ? " *" : "")
            return [
                .string(name), member["state"] ?? .null,
                member["since"]?.integer.map { .string(age(seconds: (now - $0) / 1_000)) } ?? .null,
                member["address"] ?? .null, member["region"] ?? .null,
                member["rtt_ms"]?.number.map { .real(($0 * 10).rounded() / 10) } ?? .null,
                .string(String(member["id"]?.string?.prefix(8) ?? "")),
            ]
        }
        let order = { (row: [JSONValue]) in (row[0].cellText, row[3].cellText, row[6].cellText) }
        return Listing(
            columns: ["host", "state", "since", "address", "region", "RTT ms", "actor"], rows: rows.sorted { order($0) < order($1) })
    }

    private static func age(seconds: Int64) -> String {
        let units: [(seconds: Int64, name: String)] = [(86_400, "d"), (3_600, "h"), (60, "min")]
        let unit = units.first { seconds >= 2 * $0.seconds } ?? (1, "s")
        return "\(max(0, seconds) / unit.seconds) \(unit.name) ago"
    }
}

struct ClusterMembershipStates: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "membership-states",
        abstract: "Prints what the agent remembers of each member: Alive, Suspect or Down, and its incarnation."
    )

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(isInUsage: false) var format: FormatOptions

    func run() async throws {
        let answer = try await AdminAnswer(to: .membershipStates, global, dialect: format.dialect)
        try answer.print(format, headline: "gathering membership state") { members in
            guard !format.csv else { return Listing(records: members) }
            let rows = members.map { [$0["id"]?["id"], $0["id"]?["addr"], $0["state"], $0["incarnation"]].map { $0 ?? JSONValue.null } }
            return Listing(columns: ["actor", "address", "state", "incarnation"], rows: rows)
        }
    }
}
