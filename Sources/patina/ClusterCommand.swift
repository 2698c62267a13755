import PatinaAgent
import PatinaCommandLine
import PatinaJSON

struct Cluster: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "What an agent knows of its cluster.", subcommands: [ClusterMembers.self, ClusterAudit.self])
}

struct ClusterMembers: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "members", abstract: "Prints the members that the agent knows, each as a JSON object.",
        discussion: "Asks the agent on its admin socket, so it must run on this host.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws {
        do {
            let documents = try await AdminClient(path: global.adminSocket()).send(.members) { level, message in
                Output.error("\(level): \(message)")
            }
            for document in documents { Output.line(String(decoding: document.json(indented: true), as: UTF8.self)) }
        } catch {
            throw Failure("\(error)")
        }
        Output.flush()
    }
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
            Output.line(String(decoding: now.json(indented: true), as: UTF8.self))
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

extension GlobalOptions {
    /// The admin socket that is meant: the option's, or that of `AgentConfiguration.adminSocket`.
    func adminSocket() throws -> String {
        if let adminPath { return adminPath }
        do { return try AgentConfiguration.adminSocket(file: configurationPath) } catch {
            throw Failure("\(error); or name the agent's socket with --admin-path")
        }
    }
}
