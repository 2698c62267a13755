import PatinaAgent
import PatinaCommandLine
import PatinaJSON

/// The command group `patina cluster`.
struct Cluster: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "List, remove or forget members, rejoin, change the cluster ID, or audit rows.",
        subcommands: [
            ClusterMembers.self, ClusterMembershipStates.self, ClusterRejoin.self, ClusterSetID.self, ClusterAudit.self, ClusterRemove.self,
            ClusterRemoved.self, ClusterForget.self,
        ])
}

/// The command `patina cluster rejoin`.
struct ClusterRejoin: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rejoin", abstract: "Make the local agent rejoin its cluster, as it does after a restart.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws { try await AdminAnswer(to: .rejoin, global).printResult() }
}

/// The command `patina cluster set-id`.
struct ClusterSetID: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set-id", abstract: "Set the cluster ID of the local agent. The setting survives restarts.",
        discussion: "Nodes with different cluster IDs exchange no data. The agent keeps its rows and replicates them to its new cluster.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "From 0 to 65535.")
    var clusterId: UInt16

    func run() async throws { try await AdminAnswer(to: .setClusterID(clusterId), global).printResult() }
}

/// The command `patina cluster audit`.
struct ClusterAudit: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit", abstract: "Compare all rows with those of other members, and repair differences.",
        discussion: """
            The agent repairs each of its rows that differs from the majority of members. Agents also run an audit every ten minutes.

            The output is a JSON object. "open" lists the rows that could not be repaired, and "left" counts the rows that were not \
            examined.

            Exit codes: 0 no differences remain; 1 otherwise.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(isInUsage: false) var format: FormatOptions

    func run() async throws {
        let client = AdminClient(path: try global.adminSocket())
        do {
            guard let before = try await client.send(.audit(begin: true)).first else { throw Failure("the agent sent an empty response") }
            guard before.count("members") > 1 else { throw Failure("cannot audit: the agent reaches no other member to compare with") }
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
