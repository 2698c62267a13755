import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON

/// The command group `patina table`.
struct TableCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "table", abstract: "Pause or resume the replication of a table.",
        discussion: "These commands affect the whole cluster. They use the admin socket, so run them on any agent's host. See "
            + "docs/guides/pause-a-table.md.",
        subcommands: [TablePauseCommand.self, TableResumeCommand.self, TableListCommand.self])
}

/// The command `patina table pause`.
struct TablePauseCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause", abstract: "Stop all nodes from applying remote changes to a table.",
        discussion: """
            Other tables keep replicating, and every node can still read and write this one. Fix or delete a bad row on the node that \
            wrote it, and then resume. Changes that a node has already applied remain. The pause survives restarts and loses no data.

            The command lists the members that have not confirmed the pause, are down, or run a release that cannot pause tables. Run it \
            again to check again.

            Exit codes: 0 all live members confirmed; 1 some did not (the table is still paused), the table name was rejected, or the \
            agent is unreachable.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Confirmation options") var options: TableSwitchOptions

    @Argument(help: ArgumentHelp("A replicated table.", valueName: "name"))
    var name: String

    func run() async throws { try options.printResult(try await global.ask(.pause(name, wait: options.wait.seconds))) }
}

/// The command `patina table resume`.
struct TableResumeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume", abstract: "Resume the replication of a paused table on all nodes.",
        discussion: """
            Within a few seconds, each node applies the deferred changes in one transaction, so values that were overwritten during the \
            pause never appear. The command cancels every pause of the table that this host knows of, whichever host issued it.

            Exit codes: 0 all live members that support pausing confirmed, or the table is not paused here; 1 some did not confirm (the \
            table is still resumed), the table name was rejected, or the agent is unreachable.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Confirmation options") var options: TableSwitchOptions

    @Argument(help: ArgumentHelp("A paused table.", valueName: "name"))
    var name: String

    func run() async throws { try options.printResult(try await global.ask(.resume(name, wait: options.wait.seconds))) }
}

/// The command `patina table list`.
struct TableListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the replicated tables with their pause state and deferred changes.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @OptionGroup var format: FormatOptions

    func run() async throws {
        let answer = try await global.ask(.list)
        defer { Output.flush() }
        guard !format.isChosen else {
            return format.print(Listing(records: answer["tables"]?.array ?? []), json: answer.indentedText + "\n") {}
        }
        var list = TextTable(columns: [
            ("table", .left), ("state", .left), ("since", .left), ("by", .left), ("waiting", .right), ("bytes", .right),
        ])
        for table in answer["tables"]?.array ?? [] {
            let texts = ["name", "state", "since", "by"].map { VisibleText.escaped(table[$0]?.string ?? "") }
            let more = table["more_at_writers"] == .boolean(true) ? "over " : ""
            let numbers = ["waiting_transactions", "waiting_bytes"].map { "\(more)\(table[$0]?.integer ?? 0)" }
            list.add(texts + (table["state"] == .string("flowing") ? [] : numbers))
        }
        for line in list.lines() { Output.line(line) }
    }
}

/// The options that `table pause` and `table resume` share.
struct TableSwitchOptions: ParsableArguments {
    @Option(help: ArgumentHelp("How long to wait for the other members to confirm, up to 50s.", valueName: "duration"))
    var wait = DurationArgument(seconds: AdminTableCommand.defaultWait)

    @OptionGroup var format: FormatOptions

    func validate() throws { try wait.check("--wait", in: AdminTableCommand.waitLimits) }

    /// Prints the result, and fails if a live member may not have applied the command.
    fileprivate func printResult(_ answer: JSONValue) throws {
        let isPaused = answer["paused"] == .boolean(true)
        let table = answer["table"]?.string ?? ""
        func members(_ key: String) -> [JSONValue] { answer[key]?.array ?? [] }
        format.print(report: answer.indentedText + "\n") {
            guard answer["version"] != .null else { return Output.line("\(table) is not paused here") }
            let confirmed = Int(answer["confirmed"]?.integer ?? 0)
            let all = confirmed + members("unconfirmed").count + members("unable").count + members("down").count
            let others = all == 0 ? "; no other member is known" : " and at \(confirmed) of \(all) other members"
            Output.line("\(table) is \(isPaused ? "paused" : "resumed") here\(others)")
            for (key, words) in [
                ("unconfirmed", "has not confirmed it within \(wait.seconds) s; it applies the change when it receives it"),
                ("down", "is down; it receives the change when it returns"),
                ("unable", "runs a build that cannot pause tables, so it keeps applying all changes"),
            ] {
                for member in members(key) {
                    let host = member["host"]?.string.map { " (\(VisibleText.escaped($0)))" } ?? ""
                    Output.line("\(member["address"]?.string ?? "")\(host) \(words)")
                }
            }
        }
        Output.flush()
        if !members("unconfirmed").isEmpty || isPaused && !members("unable").isEmpty { throw ExitCode(1) }
    }
}

extension GlobalOptions {
    fileprivate func ask(_ order: AdminTableCommand) async throws -> JSONValue { try await document(for: .table(order)) }

    /// Sends a command whose response is a single JSON document.
    func document(for command: AdminCommand) async throws -> JSONValue {
        do {
            guard let answer = try await AdminClient(path: adminSocket()).send(command).first else {
                throw Failure("the agent sent an empty response")
            }
            return answer
        } catch let failure as AdminClient.Failure {
            throw Failure("\(failure)")
        }
    }
}
