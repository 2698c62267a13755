import PatinaAgent
import PatinaCommandLine
import PatinaJSON

struct Cluster: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "What an agent knows of its cluster, and which one it belongs to.",
        subcommands: [ClusterMembers.self, ClusterMembershipStates.self, ClusterRejoin.self, ClusterSetID.self, ClusterAudit.self])
}

struct ClusterRejoin: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rejoin", abstract: "Has the agent on this host join its cluster again, as after a restart.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws { try await AdminAnswer(to: .rejoin, global).tell() }
}

struct ClusterSetID: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set-id", abstract: "Moves the agent on this host to the cluster of this number, also for later starts.",
        discussion: "Nodes with different numbers exchange no rows. The agent keeps those that it has, and brings them to its new cluster.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "From 0 to 65535.")
    var clusterId: UInt16

    func run() async throws { try await AdminAnswer(to: .setClusterID(clusterId), global).tell() }
}

struct ClusterAudit: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit", abstract: "Compares all rows of the agent's database with those of other members.",
        discussion: """
            Rows that most others have otherwise are mended; each agent mends its own. Agents do this by themselves every ten minutes.
            Prints a JSON object; "open" lists rows of which nobody can tell who is right, "left" counts those that were not looked into.

            Exit codes: 0 when nothing is left to do, 1 otherwise.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(isInUsage: false) var format: FormatOptions

    func run() async throws {
        let client = AdminClient(path: try global.adminSocket())
        do {
            guard let before = try await client.send(.audit(begin: true)).first else { throw Failure("the agent gave no answer") }
            guard before.count("members") > 1 else { throw Failure("no other member answers the agent: there is nothing to compare with") }
            var now = before
            while now.count("passes") == before.count("passes") {
                try await Task.sleep(for: .milliseconds(300))
                now = try await client.send(.audit(begin: false)).first ?? now
                let rows = now.count("rows") - before.count("rows")
                ProgressLine.show("compared \(rows) rows, table \(now["table"]?.string ?? "")")
            }
            ProgressLine.clear()
            format.print(Listing(fields: now), json: now.text + "\n") { Output.line(now.indentedText) }
            Output.flush()
            if case .array(let open)? = now["open"], !open.isEmpty { throw ExitCode(1) }
            if now.count("not_mended") > before.count("not_mended") || now.count("left") > 0 { throw ExitCode(1) }
        } catch let failure as AdminClient.Failure {
            throw Failure("\(failure)")
        }
    }
}

extension JSONValue {
    fileprivate func count(_ key: String) -> Int64 {
        switch self[key] {
        case .integer(let number)?: number
        case .unsigned(let number)?: Int64(clamping: number)
        default: 0
        }
    }
}
