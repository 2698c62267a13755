import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaStore

/// The command group `patina schema`.
struct SchemaCommandGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schema", abstract: "Inspect, change and validate the schema.",
        discussion: "All commands except check use the admin socket, so run them on any agent's host. See docs/guides/schemas.md.",
        subcommands: [
            SchemaShowCommand.self, SchemaStatusCommand.self, SchemaApplyCommand.self, SchemaHistoryCommand.self, SchemaRevertCommand.self,
            SchemaUnseenCommand.self, SchemaDismissCommand.self, SchemaCheckCommand.self,
        ])
}

/// The command `patina schema show`.
struct SchemaShowCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Print the schema as CREATE statements.",
        discussion: """
            The command prints the shared schema as it is declared, or this host's tables if the cluster uses schema files. Built-in \
            tables are left out. `patina schema apply` accepts the output.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("Print only these tables.", valueName: "table"))
    var names: [String] = []

    @Flag(help: "Print JSON.")
    var json = false

    func run() async throws {
        let answer = try await global.ask(schema: .show)
        var tables = answer["tables"]?.array ?? []
        if !names.isEmpty {
            tables = try names.map { [tables] name in
                guard let table = tables.first(where: { folded($0["name"]?.string ?? "") == folded(name) }) else {
                    throw Failure("there is no table '\(name)': `patina schema show` prints all tables")
                }
                return table
            }
        }
        guard !json else { return Output.line(JSONValue.members(("shared", answer["shared"] ?? .null), ("tables", .array(tables))).text) }
        for (index, table) in tables.enumerated() {
            if index > 0 { Output.line("") }
            // An agent of an older release has only the plain ones.
            printStatements(table.strings(table["annotated_statements"] == nil ? "statements" : "annotated_statements"))
        }
    }
}

/// The command `patina schema status`.
struct SchemaStatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Show where each schema change is in force, and where it waits and why.",
        discussion: """
            With the shared schema, the command also lists changes that lost to a concurrent change, dropped tables and columns that can \
            be restored, and constraints that merged rows violate on this host. With schema files, it compares the hosts' tables. Other \
            hosts' states come from their health reports, which can be a few seconds old.

            Exit codes: 0 the agent responded; 1 it did not. With --check, also 3 unless all hosts have the same tables and every change \
            is in force.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Flag(help: "Show all hosts and all items.")
    var all = false

    @Flag(help: "Report in the exit code whether the rollout is complete.")
    var check = false

    @Flag(help: "Do not search for constraint violations, which reads every table that has local constraints.")
    var noViolations = false

    @OptionGroup var format: FormatOptions

    func run() async throws {
        let answer = try await global.ask(schema: .status(findsViolations: !noViolations), isSlow: !noViolations)
        let width = Output.isTerminal ? Terminal.columns : nil
        format.print(report: answer.text + "\n") {
            for line in SchemaStatusText(answer, width: width, showsAll: all).lines { Output.line(line) }
        }
        Output.flush()
        if check, answer["complete"] != .boolean(true) { throw ExitCode(3) }
    }
}

/// The command `patina schema apply`.
struct SchemaApplyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apply", abstract: "Make the cluster's shared schema match schema files.",
        discussion: """
            The command compares the files with the shared schema, prints the DDL that removes the differences, and runs it in one \
            transaction. It returns when the changes are in force on this host. The files must describe the whole schema, because tables \
            and columns that they lack are dropped. A renamed table or column looks like a drop and an addition, so rename it with SQL \
            first.

            Exit codes: 0 the schema matches, or with --dry-run the plan can be applied; 1 otherwise, and nothing has changed.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("Schema files, or folders that contain them. (default: db.schema_paths)", valueName: "path"))
    var paths: [String] = []

    @Flag(help: "Only print the plan.")
    var dryRun = false

    @Flag(help: "Allow dropping tables and columns, and type changes that convert values.")
    var allowDestructive = false

    @Flag(help: "Print JSON.")
    var json = false

    func run() async throws {
        let plan = try await global.ask(schema: .plan(try files()))
        let (statements, destructive, obstacles) = (plan.strings("statements"), plan.strings("destructive"), plan.strings("obstacles"))
        if !json { printStatements(statements) }
        Output.flush()
        if !json, case let ignored = plan.strings("ignored_foreign_keys"), !ignored.isEmpty {
            printNotices(["these foreign keys are ignored, because db.constraints is not \"local\": \(ignored.joined(separator: ", "))"])
        }
        var problem: String?
        if !obstacles.isEmpty {
            problem = "the files cannot be applied: " + obstacles.joined(separator: "; ")
        } else if !destructive.isEmpty, !allowDestructive {
            problem = "the plan would \(destructive.joined(separator: ", ")): to allow that, pass --allow-destructive"
        }
        let applies = problem == nil && !dryRun && !statements.isEmpty
        let notices = applies ? try await global.ask(schema: .execute(statements), isSlow: true).strings("notices") : []
        if json, case .object(let members) = plan {
            let outcome: [JSONValue.Member] = [.init("applied", .boolean(applies)), .init("notices", .array(notices.map { .string($0) }))]
            Output.line(JSONValue.object(members + outcome).text)
            Output.flush()
        }
        if let problem { throw Failure(problem) }
        guard !json else { return }
        printNotices(notices)
        let unapplied = statements.isEmpty ? "the shared schema already matches the files" : "this was a dry run, so nothing has changed"
        Output.error(applies ? "applied the plan: `patina schema status` shows its progress on other hosts" : unapplied)
    }

    private func files() throws -> [SchemaFile] {
        let files: [SchemaFile]
        do {
            files = try SchemaFiles.load(paths.isEmpty ? global.configuration().database.schemaPaths : paths) {
                Output.error("warning: \($0)")
            }
        } catch let error as AgentError {
            throw Failure("\(error)")
        }
        // A wrong folder must not become a plan that drops every table.
        guard !files.isEmpty else { throw Failure("there are no schema files: pass a .sql file, or a folder that contains some") }
        return files
    }
}

/// The command `patina schema history`.
struct SchemaHistoryCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history", abstract: "List the changes of the shared schema, oldest first.",
        discussion: "Each line has the change's ID for `patina schema revert`, its time, its author and its statement.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        let answer = try await global.ask(schema: .history)
        let changes = answer["changes"]?.array ?? []
        guard !format.isChosen else { return format.print(Listing(records: changes), json: answer.text + "\n") {} }
        for change in changes {
            let (id, author) = (change["id"]?.string ?? "", change["author"]?.string ?? "")
            let start = VisibleText.escaped("\(id)  \(utcText(unixMilliseconds: change["time"]?.integer ?? 0))  \(author)")
            let lost = change["lost"]?.string.map { "  -- lost: \(VisibleText.escaped($0))" } ?? ""
            Output.line("\(start)  \(SchemaStatusText.oneLine(change["statement"]?.string ?? ""))\(lost)")
        }
    }
}

/// The command `patina schema revert`.
struct SchemaRevertCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revert", abstract: "Undo a change of the shared schema on all hosts.",
        discussion: """
            The command makes a new change that undoes the given one. A dropped table or column returns with its values until \
            db.drop_retention has passed. The values of a column come from this host, which refuses if it may lack some. \
            It also refuses a change whose transaction rewrote the table's rows, such as a type change.

            Exit codes: 0 the change was reverted; 1 it was not.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The change's ID, as `patina schema history` prints it.", valueName: "id"))
    var id: String

    @Flag(help: "Revert even if rewritten rows stay as they are, this host may lack values, or they exceed one transaction.")
    var force = false

    @Flag(help: "Print JSON.")
    var json = false

    func run() async throws {
        let answer = try await global.ask(schema: .revert(id, force: force), isSlow: true)
        guard !json else { return Output.line(answer.text) }
        printNotices(answer.strings("notices"))
        Output.line(answer["version"] == .null ? "nothing has changed, because \(id) has no effect to undo" : "reverted \(id)")
    }
}

/// The command `patina schema unseen`.
struct SchemaUnseenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unseen", abstract: "Print the writes that a drop or a type change did not see.",
        discussion: """
            They were made on hosts that the migration could not reach, and are not in its result. Each line has the change's ID, the \
            time of the write, its table, the row's key and what was written. Repeat the writes that matter, and then run \
            `patina schema dismiss`.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Flag(help: "Print one JSON object per line.")
    var json = false

    func run() async throws {
        var last: Int64 = 0
        while let writes = try await global.ask(schema: .unseen(after: last), isSlow: true)["writes"]?.array, !writes.isEmpty {
            for write in writes { Output.line(json ? write.text : VisibleText.escaped(Self.line(write))) }
            last = writes.last?["number"]?.integer ?? .max
        }
        if last == 0, !json { Output.error("this host has no unseen writes") }
    }

    private static func line(_ write: JSONValue) -> String {
        let start = [write["change"]?.string ?? "", utcText(unixMilliseconds: write["time"]?.integer ?? 0), write["table"]?.string ?? ""]
        guard case .object(let members)? = write["values"] else {
            let text = write["migration"] == .boolean(true) ? "migrated by another host at the same time" : "not kept: there are too many"
            return (start + [text]).joined(separator: "  ")
        }
        let values = members.map { "\($0.key) = \($0.value.string ?? "")" }.joined(separator: ", ")
        let effect = write["deleted"] == .boolean(true) ? "deleted" : values.isEmpty ? "inserted" : values
        return (start + ["(\(write.strings("key").joined(separator: ", ")))", effect]).joined(separator: "  ")
    }
}

/// The command `patina schema dismiss`.
struct SchemaDismissCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dismiss", abstract: "Clear the problem about a change's unseen writes.",
        discussion: """
            All hosts forget the writes that `patina schema unseen` prints on this host for the change, and the dropped data can be \
            purged. A host that has further ones keeps reporting them.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The change's ID, as `patina schema unseen` prints it.", valueName: "id"))
    var id: String

    @Flag(help: "Print JSON.")
    var json = false

    func run() async throws {
        let answer = try await global.ask(schema: .dismiss(id), isSlow: true)
        let count = answer["dismissed"]?.integer ?? 0
        Output.line(json ? answer.text : "dismissed \(count) unseen \(count == 1 ? "write" : "writes")")
    }
}

/// Control characters in names are escaped only on a terminal, so that redirected output is valid SQL.
private func printStatements(_ statements: [String]) {
    for statement in statements {
        for line in (statement + ";").split(separator: "\n", omittingEmptySubsequences: false) {
            Output.line(Output.isTerminal ? VisibleText.escaped(String(line)) : String(line))
        }
    }
}

private func printNotices(_ notices: [String]) { for notice in notices { Output.error("notice: \(VisibleText.escaped(notice))") } }

extension JSONValue {
    fileprivate func strings(_ key: String) -> [String] { self[key]?.array?.compactMap(\.string) ?? [] }
}

extension GlobalOptions {
    /// The timeout of a request that may rebuild or scan large tables.
    private static let slowTimeout = Duration.seconds(86_400)

    fileprivate func ask(schema request: SchemaRequest, isSlow: Bool = false) async throws -> JSONValue {
        var client = AdminClient(path: try adminSocket())
        if isSlow { client.timeout = Self.slowTimeout }
        do { return try await request.send(to: client) } catch { throw Failure("\(error)") }
    }
}
