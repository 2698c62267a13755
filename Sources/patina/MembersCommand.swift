import PatinaAgent
import PatinaCommandLine
import PatinaJSON
import PatinaStore

struct ClusterMembers: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "members", abstract: "Prints the members that the agent knows.",
        discussion: """
            A terminal, --json and --csv get all hosts, those that are down or have left included: name, state and since when, address, \
            region, round trip, for how long each has lacked what others have, the room on its disk, its build and its problems. A * marks \
            this one; what a terminal has no room for stands below its host. Anything else gets a JSON object for each member that is there.

            Asks the agent on its admin socket, so it must run on this host.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(isInUsage: false) var format: FormatOptions

    func run() async throws {
        if format.form != nil {
            let answer = try await AdminAnswer(to: .allMembers, global, dialect: .patina)
            if answer.refusal == nil, format.isChosen { return try answer.print(format) { Listing(records: $0) } }
            if answer.refusal == nil {
                let table = HostTable(answer.documents, now: systemWallClock() / 1_000_000, width: Terminal.columns)
                for line in table.lines(isComplete: true) { Output.line(line) }
                return
            }
            Output.error("warning: this agent names only the members that are there; it is of an earlier build")
        }
        try await AdminAnswer(to: .members, global, dialect: format.dialect).print(format) { Listing(records: $0) }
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
