import PatinaAgent
import PatinaCommandLine
import PatinaJSON

/// The command `patina status`.
struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Show the health of the cluster: hosts, replication lag and problems.",
        discussion: """
            The output starts with the health problems of all hosts, the most urgent first. A table of hosts follows, summarised by \
            region if there are more than 30. A * marks this host. "since" is the age of a host's state, "behind" is its replication lag, \
            and "disk" is the free space for its database.

            The text format may change. --json prints the response of GET /v1/cluster, which includes tables, subscriptions, audits and \
            certificates. See docs/guides/cluster-status.md.

            The command uses the admin socket, so it must run on an agent's host. Every agent knows the state of all hosts.

            Exit codes: 0 the agent responded; 1 it did not. With --check, also 3 if something needs attention, and 4 if a host is down \
            or unreachable.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    @Flag(help: "Show all hosts and all their problems.")
    var all = false

    @Flag(help: "Report the cluster's health in the exit code.")
    var check = false

    func run() async throws {
        let answer = try await ask()
        guard let overview = answer.documents.first else {
            let reason = answer.refusal ?? "the agent sent an empty response"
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

    /// After this time without a response, the command prints what it is waiting for.
    private static let quietTime = Duration.seconds(3)

    private func ask() async throws -> AdminAnswer {
        let socket = try global.adminSocket()
        // An explicit socket may belong to another agent than the configuration does.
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
                "\(error). Process \(holder.process) has its database open: the agent is starting or stopping, or a restore is "
                    + "running. Try again in a moment, or check the agent's log")
        }
    }
}

extension DatabaseHolder {
    fileprivate var stop: String? { isStopped ? "process \(process) is stopped; resume it with `kill -CONT \(process)`" : nil }
}
