import PatinaAgent
import PatinaCommandLine
import PatinaJSON
import PatinaStore

/// The command `patina cluster members`.
struct ClusterMembers: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "members", abstract: "List the members of the cluster.",
        discussion: """
            On a terminal, and with --json or --csv, the list has all hosts, including those that are down or have left. It shows each \
            host's name, state, address, region, round-trip time, replication lag, free disk space, build and health problems. A * marks \
            this host. In a pipe, the command prints one JSON object per live member.

            The command uses the admin socket, so it must run on the agent's host.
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
            Output.error("warning: this agent runs an older release and lists only live members")
        }
        try await AdminAnswer(to: .members, global, dialect: format.dialect).print(format) { Listing(records: $0) }
    }
}

/// The command `patina cluster membership-states`.
struct ClusterMembershipStates: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "membership-states",
        abstract: "Show the SWIM state (Alive, Suspect or Down) and incarnation of each member."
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
