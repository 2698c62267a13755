import PatinaAgent
import PatinaCommandLine
import PatinaJSON

struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Says how the cluster is: which host is down or behind, by how much, since when, and what to do.",
        discussion: """
            First comes what needs attention at any host, the most urgent first. Then the hosts; more than 30 are summed up by region. \
            A * marks this host, "since" is for how long a host has had its state, "behind" for how long it has lacked what others have, \
            "disk" the room that its database has left.

            The text is for people, and may change. --json prints what GET /v1/cluster answers, with tables, subscriptions, audits and \
            certificates: docs/guides/cluster-status.md.

            Asks the agent on its admin socket, so it must run on this host. Any host knows of all.

            Exit codes: 0 the agent has answered; 1 it has not. With --check also 3 when something needs attention, and 4 when a host \
            is down or cut off.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    @Flag(help: "Show every host with all its problems, however many there are.")
    var all = false

    @Flag(help: "Tell by the exit code whether all is well.")
    var check = false

    func run() async throws {
        let answer = try await ask()
        guard let overview = answer.documents.first else {
            let reason = answer.refusal ?? "the agent gave no answer"
            // Only Corrosion and older releases lack this command, and their texts no longer change.
            let isOlder = reason.contains("no known command") || reason.contains("unknown variant")
            throw Failure(isOlder ? "the agent is of an earlier build: restart it, or ask `patina cluster members`" : reason)
        }
        if format.csv {
            format.print(Listing(records: overview["hosts"]?.array ?? [])) {}
        } else if format.json {
            Output.line(overview.text)
        } else {
            for line in StatusText(overview, width: Output.isTerminal ? Terminal.columns : nil, showsAll: all).lines { Output.line(line) }
        }
        if check, let health = overview["health"]?.string, health != "ok" { throw ExitCode(health == "critical" ? 4 : 3) }
    }

    /// After so long without an answer the command says what it waits for.
    private static let quietTime = Duration.seconds(3)

    private func ask() async throws -> AdminAnswer {
        let socket = try global.adminSocket()
        // A socket that is named may be another agent's than the configuration's.
        let database = global.adminPath == nil ? (try? global.configuration())?.database.path : global.dbPath
        let notice = Task {
            try await Task.sleep(for: Self.quietTime)
            let holder = database.flatMap { DatabaseHolder(database: $0) }
            let state = holder?.stop ?? "it is very busy, or frozen"
            Output.error("waiting up to a minute for the agent on \(socket): \(state)")
        }
        defer { notice.cancel() }
        do { return try await AdminAnswer(to: .overview, global, dialect: .patina) } catch {
            guard let database, let holder = DatabaseHolder(database: database) else { throw error }
            if let stop = holder.stop { throw Failure("\(error); \(stop)") }
            guard AdminClient(path: socket).hasNoListener else { throw error }
            throw Failure(
                "\(error). But process \(holder.process) has its database: an agent that is starting or ending, or a restore. "
                    + "Ask again in a moment; the agent's log says what it does")
        }
    }
}

extension DatabaseHolder {
    fileprivate var stop: String? { isStopped ? "process \(process) is stopped, and `kill -CONT \(process)` lets it go on" : nil }
}
