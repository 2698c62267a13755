import PatinaAgent
import PatinaClient
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaProtocol

struct Query: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "query",
        abstract: "Asks the agent with one SQL statement that only reads, and prints the rows.",
        discussion: """
            One row a line, cells joined by a bar. NULL is printed as nothing, a blob as x'…' in hexadecimal, text as it is, without \
            quotes or escapes. The rows are printed as they come. A terminal gets a table, in which control characters are shown, since it \
            would obey them. --json prints an object a line.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Options of the token", isInUsage: false) var shown: ShownTokenOptions
    @OptionGroup var statement: StatementOptions

    @Flag(help: "Print the names of the columns first.")
    var columns = false

    @OptionGroup(isInUsage: false) var format: FormatOptions

    func run() throws {
        let client = try global.client(shown)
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
        if statement.timer { format.remark("time: \(CellText.seconds(began.duration(to: clock.now)))s") }
        Output.flush()
    }
}

struct Execute: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "exec",
        abstract: "Runs one SQL statement that writes, as a transaction of its own.",
        discussion: """
            Returns once the agent has committed it; the other agents get it in the background. A terminal, --json and --csv get the rows \
            of a RETURNING clause; anything else is told how many rows were changed, and no more.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Options of the token", isInUsage: false) var shown: ShownTokenOptions
    @OptionGroup var statement: StatementOptions
    @OptionGroup(isInUsage: false) var format: FormatOptions

    func run() throws {
        let client = try global.client(shown)
        let clock = ContinuousClock()
        let began = clock.now
        let reply: TransactionReply
        do {
            reply = try client.wait(for: .execute([statement.statement], ExecuteOptions(timeout: statement.timeout)))
        } catch {
            throw Failure(error)
        }
        for result in reply.results {
            // Nothing was written, and nobody would see the rows.
            if format.dialect == .corrosion, reply.version == nil, result.rowsAffected == 0, !result.rows.isEmpty {
                throw Failure("Execute returned results - did you mean to call query?")
            }
            print(result)
        }
        if statement.timer { format.remark("Run Time: real \(CellText.seconds(began.duration(to: clock.now)))") }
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
    /// A line beside the rows, which has no place in JSON and CSV.
    fileprivate func remark(_ text: String) { isChosen ? Output.error(text) : Output.line(text) }
}

/// What `query` and `exec` have in common.
struct StatementOptions: ParsableArguments {
    @Argument(help: ArgumentHelp("The statement.", valueName: "sql"))
    var sql: String

    @Option(
        name: .customLong("param"),
        help: ArgumentHelp("The value of the next parameter of the statement, as text. May be repeated.", valueName: "text"))
    var parameters: [String] = []

    @Flag(help: "Print how long it took, last.")
    var timer = false

    @Option(
        name: .customLong("timeout"),
        help: ArgumentHelp("Give up after so many seconds; 0: never. (default: what the agent thinks fit)", valueName: "seconds"))
    var timeoutSeconds: Double?

    var statement: Statement {
        Statement(sql, parameters.isEmpty ? .none : .positional(parameters.map { .text($0) }))
    }

    /// A year is more than anybody waits, and far from where durations end.
    private static let longestSeconds = 31_536_000.0

    var timeout: Duration? { timeoutSeconds.map { .seconds(min($0, Self.longestSeconds)) } }

    func validate() throws {
        guard let timeoutSeconds else { return }
        // Corrosion takes any number of 64 bits.
        guard timeoutSeconds >= 0, timeoutSeconds <= Self.longestSeconds || Dialect.current == .corrosion else {
            throw ValidationError("--timeout must be a number of seconds, 0 or more, not \(timeoutSeconds).")
        }
        if Dialect.current == .corrosion, timeoutSeconds != timeoutSeconds.rounded() {
            throw ValidationError("--timeout must be a whole number of seconds, not \(timeoutSeconds).")
        }
    }
}

extension GlobalOptions {
    /// A client of the agent that is meant. The configuration is read when it says where the agent is, or how it is to be spoken to.
    func client(_ shown: ShownTokenOptions? = nil) throws -> AgentClient {
        let token = try shown?.value()
        do {
            if let apiAddr {
                let api = (try? AgentConfiguration.load(file: configurationPath, for: .command))?.api
                return try token == nil ? apiAddr.client(beside: api) : apiAddr.client(api, token: token)
            }
            var api = try configuration().api
            // Where there is one token only, that of the environment is meant for another agent.
            if api.tokensFile != nil, let given = Environment.variables[Environment.tokenVariable], !given.isEmpty {
                api.bearerToken = try ShownToken.checked(given, of: Environment.tokenVariable)
            }
            api.bearerToken = token ?? api.bearerToken
            return try api.client()
        } catch let error as AgentError {
            throw Failure("\(error)")
        }
    }
}

extension Failure {
    /// What the agent says speaks for itself: whoever typed the command knows what was asked.
    init(_ error: AgentClientError) {
        switch error {
        case .refused(let request, 401, _):
            self.init(
                "\(request): 401, the agent demands a token. That of the configuration (api.authorization) is shown to the "
                    + "configuration's agent only; \(Environment.tokenVariable) in the environment is shown to every one, as is that of "
                    + "--token-file. Where the agent has named tokens, `patina token create` makes one")
        case .refused(_, _, let reason) where !reason.isEmpty: self.init(reason)
        default: self.init("\(error)")
        }
    }
}
