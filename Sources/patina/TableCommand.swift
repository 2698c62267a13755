import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON

struct TableCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "table", abstract: "Stops the spread of a table's changes in the whole cluster, and lets it go on.",
        discussion: "Asks the agent on its admin socket, so it must run on this host. Any host will do. docs/guides/pause-a-table.md says more.",
        subcommands: [TablePauseCommand.self, TableResumeCommand.self, TableListCommand.self])
}

struct TablePauseCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause", abstract: "Keeps all nodes from merging what others write to a table, until it is resumed.",
        discussion: """
            Other tables go on, and every node can still read and write this one: mend or delete a bad row where it was written, then \
            resume. What a node has merged already stays. The pause outlasts restarts, and nothing is lost by it.

            Names the members that have not confirmed it, that are down, or whose build cannot pause tables. Run it again to ask again.

            Exit codes: 0 all members that are up obey; 1 some may not, and the table is paused all the same; or the name was refused, or \
            no agent answers.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Options of the switch") var options: TableSwitchOptions

    @Argument(help: ArgumentHelp("A replicated table.", valueName: "name"))
    var name: String

    func run() async throws { try options.tell(try await global.ask(.pause(name, wait: options.wait))) }
}

struct TableResumeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume", abstract: "Lets a paused table go on at all nodes.",
        discussion: """
            Within a few seconds each node merges what has waited, in one transaction: values that were overwritten meanwhile are not \
            shown. Ends the pauses that this host has heard of, wherever they were thrown.

            Exit codes: 0 all members that are up and can pause have heard of it, or the table is not paused here; 1 some have not \
            confirmed it, and the table is resumed all the same; or the name was refused, or no agent answers.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Options of the switch") var options: TableSwitchOptions

    @Argument(help: ArgumentHelp("A paused table.", valueName: "name"))
    var name: String

    func run() async throws { try options.tell(try await global.ask(.resume(name, wait: options.wait))) }
}

struct TableListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Prints the replicated tables: which are paused, since when, by which host, and what waits here.")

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
            let texts = ["name", "state", "since", "by"].map { VisibleText.shown(table[$0]?.string ?? "") }
            let more = table["more_at_writers"] == .boolean(true) ? "over " : ""
            let numbers = ["waiting_transactions", "waiting_bytes"].map { "\(more)\(table[$0]?.integer ?? 0)" }
            list.add(texts + (table["state"] == .string("flowing") ? [] : numbers))
        }
        for line in list.lines() { Output.line(line) }
    }
}

struct TableSwitchOptions: ParsableArguments {
    @Option(help: ArgumentHelp("How long to wait for other members to confirm it, 0 to 50.", valueName: "seconds"))
    var wait = TableOrder.usualWait

    @OptionGroup var format: FormatOptions

    func validate() throws {
        let limits = TableOrder.waitLimits
        guard limits.contains(wait) else {
            throw ValidationError("--wait must be from \(limits.lowerBound) to \(limits.upperBound) seconds, not \(wait).")
        }
    }

    /// Prints what has come of it, and fails where a member that is up may not do as it was told.
    fileprivate func tell(_ answer: JSONValue) throws {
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
                ("unconfirmed", "has not confirmed it within \(wait) s, and obeys once it hears of it"),
                ("down", "is down, and hears of it when it is back"),
                ("unable", "runs a build that cannot pause tables, and merges all that comes"),
            ] {
                for member in members(key) {
                    let host = member["host"]?.string.map { " (\(VisibleText.shown($0)))" } ?? ""
                    Output.line("\(member["address"]?.string ?? "")\(host) \(words)")
                }
            }
        }
        Output.flush()
        if !members("unconfirmed").isEmpty || isPaused && !members("unable").isEmpty { throw ExitCode(1) }
    }
}

extension GlobalOptions {
    fileprivate func ask(_ order: TableOrder) async throws -> JSONValue { try await document(for: .table(order)) }

    /// The one document with which the agent answers a command.
    func document(for command: AdminCommand) async throws -> JSONValue {
        do {
            guard let answer = try await AdminClient(path: adminSocket()).send(command).first else {
                throw Failure("the agent gave no answer")
            }
            return answer
        } catch let failure as AdminClient.Failure {
            throw Failure("\(failure)")
        }
    }
}
