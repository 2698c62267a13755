import PatinaAgent
import PatinaClient
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaSim

/// The command `patina query`.
struct Query: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "query",
        abstract: "Run a read-only SQL statement and print the rows.",
        discussion: """
            In a pipe, the command streams one row per line with cells separated by |. NULL is empty, a blob is x'…' in hexadecimal, and \
            text is not quoted or escaped. On a terminal it prints a table and escapes control characters. With --json it prints one \
            object per line.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions
    @OptionGroup var statement: StatementOptions

    @Flag(help: "Print the column names first.")
    var columns = false

    @OptionGroup(isInUsage: false) var format: FormatOptions

    func run() throws {
        let client = try global.client(authentication)
        let clock = ContinuousClock()
        let began = clock.now
        do {
            let rows = try client.rows(of: statement.statement, timeout: statement.timeout)
            if let form = format.form {
                var printer = RowPrinter(form, columns: rows.columns)
                defer { printer.finish() }
                while let row = try rows.next() { printer.add(row.map { CellText.cell($0, for: form) }) }
            } else {
                if columns { Output.line(rows.columns.joined(separator: "|")) }
                var line: [UInt8] = []
                while let row = try rows.next() {
                    line.removeAll(keepingCapacity: true)
                    CellText.append(row, to: &line)
                    Output.bytes(line)
                }
            }
        } catch {
            throw Failure(error)
        }
        if statement.timer { format.remark(timing: "time: \(CellText.seconds(began.duration(to: clock.now)))s") }
        Output.flush()
    }
}

/// The command `patina exec`.
struct Execute: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "exec",
        abstract: "Run a SQL statement that writes, in its own transaction.",
        discussion: """
            The command returns when the local agent has committed; replication continues in the background. On a terminal, and with \
            --json or --csv, it prints the rows of a RETURNING clause. Otherwise it prints only the number of changed rows.

            With the shared schema, the statement may be DDL. The command then returns when the change is in force on this host, and \
            prints the agent's notices on standard error. See docs/guides/schemas.md.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions
    @OptionGroup var statement: StatementOptions
    @OptionGroup(isInUsage: false) var format: FormatOptions

    func run() throws {
        let client = try global.client(authentication)
        let clock = ContinuousClock()
        let began = clock.now
        let reply: TransactionReply
        do {
            reply = try client.wait(for: .execute([statement.statement], ExecuteOptions(timeout: statement.timeout)))
        } catch {
            throw Failure(error)
        }
        for result in reply.results {
            // Corrosion rejects a read-only statement here, because its rows would be discarded.
            if format.dialect == .corrosion, reply.version == nil, result.rowsAffected == 0, !result.rows.isEmpty {
                throw Failure("Execute returned results - did you mean to call query?")
            }
            for notice in result.notices { Output.error("notice: \(VisibleText.escaped(notice))") }
            print(result)
        }
        if statement.timer { format.remark(timing: "Run Time: real \(CellText.seconds(began.duration(to: clock.now)))") }
        Output.flush()
    }

    private func print(_ result: TransactionReply.Result) {
        let count = "Rows affected: \(result.rowsAffected)"
        guard let form = format.form else { return format.dialect == .corrosion ? CommandLog.main.write(.info, count) : Output.line(count) }
        let columns = result.rows.first?.columns ?? []
        let rows = result.rows.map { $0.values.map { CellText.cell($0, for: form) } }
        if form == .json {
            let names = RowPrinter.distinct(columns)
            let objects = rows.map { JSONValue.object(zip(names, $0).map { .init($0, $1) }) }
            return Output.line(JSONValue.members(("rows_affected", .integer(result.rowsAffected)), ("rows", .array(objects))).text)
        }
        if !rows.isEmpty { format.print(Listing(columns: columns, rows: rows)) {} }
        format.remark(count)
    }
}

extension FormatOptions {
    /// Prints a note after the rows. With JSON or CSV it goes to standard error.
    fileprivate func remark(_ text: String) { isChosen ? Output.error(text) : Output.line(text) }

    fileprivate func remark(timing: String) {
        remark(timing)
        if let note = BuildMode.timingNote { Output.error(note) }
    }
}

/// The arguments that `query` and `exec` share.
struct StatementOptions: ParsableArguments {
    @Argument(help: ArgumentHelp("The SQL statement.", valueName: "sql"))
    var sql: String

    @Option(
        name: .customLong("param"),
        help: ArgumentHelp("The value of the next statement parameter, as text. May be repeated.", valueName: "text"))
    var parameters: [String] = []

    @Flag(help: "Print the elapsed time at the end.")
    var timer = false

    @Option(
        name: .customLong("timeout"),
        help: ArgumentHelp("The timeout, such as 5s, or 0 for none. (default: the agent's setting)", valueName: "duration"),
        transform: { try DurationArgument.fraction($0, of: .seconds(1)) })
    var timeoutSeconds: Double?

    var statement: Statement {
        Statement(sql, parameters.isEmpty ? .none : .positional(parameters.map { .text($0) }))
    }

    /// One year: longer than any real timeout, and far from overflowing a `Duration`.
    private static let longestSeconds = 31_536_000.0

    var timeout: Duration? { timeoutSeconds.map { .seconds(min($0, Self.longestSeconds)) } }

    func validate() throws {
        guard let timeoutSeconds else { return }
        // Corrosion accepts any 64-bit number.
        guard timeoutSeconds >= 0, timeoutSeconds <= Self.longestSeconds || Dialect.current == .corrosion else {
            throw ValidationError("--timeout must be from 0s to 365d, not \(timeoutSeconds) seconds.")
        }
        if Dialect.current == .corrosion, timeoutSeconds != timeoutSeconds.rounded() {
            throw ValidationError("--timeout must be a whole number of seconds, not \(timeoutSeconds).")
        }
    }
}

extension GlobalOptions {
    /// A client for the selected agent. The configuration supplies the address, token and TLS settings that the options omit.
    func client(_ authentication: BearerTokenOptions? = nil) throws -> AgentClient {
        let token = try authentication?.value()
        do {
            if let apiAddr {
                let api = (try? AgentConfiguration.load(file: configurationPath, for: .command))?.apiForClients
                return try token == nil ? apiAddr.client(beside: api) : apiAddr.client(api, token: token)
            }
            var api = try configuration().apiForClients
            // If the agent has a single configured token, the one in the environment must be for another agent.
            if api.hasNamedTokens, let given = Environment.variables[Environment.tokenVariable], !given.isEmpty {
                api.bearerToken = try PresentedToken.checked(given, of: Environment.tokenVariable)
            }
            api.bearerToken = token ?? api.bearerToken
            return try api.client()
        } catch let error as AgentError {
            throw Failure("\(error)")
        }
    }

    /// Like `client`, but fails as the Consul API does at an agent that has never synced. That agent would report existing keys and
    /// services as missing, and a put could lose to an older write.
    func syncedClient(_ authentication: BearerTokenOptions) throws -> AgentClient {
        let agent = try client(authentication)
        // Any other failure shows in the request that follows.
        guard (try? agent.wait(for: .availability))?.hasSynced != false else {
            throw Failure("the agent has not synced with its cluster yet: retry later, or run `patina status` to see why")
        }
        return agent
    }
}

extension AgentClient {
    /// Runs a read, and fails if it finds nothing at an agent that may lack rows.
    ///
    /// - Parameter read: returns whether it has found anything.
    func refusingUncertainAbsence(of subject: String, _ read: () throws -> Bool) throws {
        func isOutOfDate() -> Bool { (try? wait(for: .availability))?.isOutOfDate == true }
        // The agent may catch up, or fall behind, during the read.
        let wasOutOfDate = isOutOfDate()
        guard try !read(), wasOutOfDate || isOutOfDate() else { return }
        throw Failure(
            "the agent's data may be out of date, so it cannot tell whether \(subject) exists: retry later or on another host, or run "
                + "`patina status` to see why")
    }
}

extension Failure {
    /// Shows the agent's error message without the request, which the user has just typed.
    init(_ error: AgentClientError) {
        switch error {
        case .refused(let request, 401, _):
            self.init(
                "\(request): 401, the agent demands a token. Pass a valid one with --token-file or \(Environment.tokenVariable); the "
                    + "token in api.authorization is sent only to the agent of that configuration. If the agent uses named tokens, "
                    + "create one with `patina token create`")
        case .refused(_, _, let reason) where !reason.isEmpty:
            // The HTTP API keeps this prefix for Corrosion's clients. It names a Rust library that Patina does not use.
            self.init(Dialect.current == .patina ? String(reason.trimmingPrefix("rusqlite: ")) : reason)
        default: self.init("\(error)")
        }
    }
}
