import PatinaAgent
import PatinaClient
import PatinaCommandLine
import PatinaIO
import PatinaProtocol

struct Query: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "query",
        abstract: "Asks the agent with one SQL statement that only reads, and prints the rows.",
        discussion: """
            One row a line, cells joined by a bar. NULL is printed as nothing, a blob as x'…' in hexadecimal, text as it is, without \
            quotes or escapes; only a terminal gets control characters as \\u001b, since it would obey them. The rows are printed as they \
            come.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var statement: StatementOptions

    @Flag(help: "Print the names of the columns first.")
    var columns = false

    func run() throws {
        let client = try global.client()
        let clock = ContinuousClock()
        let began = clock.now
        do {
            let rows = try client.rows(of: statement.statement, timeout: statement.timeout)
            if columns { Output.line(rows.columns.joined(separator: "|")) }
            var line: [UInt8] = []
            while let row = try rows.next() {
                line.removeAll(keepingCapacity: true)
                CellText.append(row, to: &line)
                Output.bytes(line)
            }
        } catch {
            throw Failure(error)
        }
        if statement.timer { Output.line("time: \(CellText.seconds(began.duration(to: clock.now)))s") }
        Output.flush()
    }
}

struct Execute: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "exec",
        abstract: "Runs one SQL statement that writes, as a transaction of its own.",
        discussion: "Returns once the agent has committed it; the other agents get it in the background.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var statement: StatementOptions

    func run() throws {
        let client = try global.client()
        let clock = ContinuousClock()
        let began = clock.now
        do {
            let reply = try client.wait(for: .execute([statement.statement], ExecuteOptions(timeout: statement.timeout)))
            for result in reply.results { Output.line("Rows affected: \(result.rowsAffected)") }
        } catch {
            throw Failure(error)
        }
        if statement.timer { Output.line("Run Time: real \(CellText.seconds(began.duration(to: clock.now)))") }
        Output.flush()
    }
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

    var timeout: Duration? { timeoutSeconds.map { .seconds($0) } }

    func validate() throws {
        guard let timeoutSeconds else { return }
        // A year is more than anybody waits, and far from where durations end.
        guard timeoutSeconds >= 0, timeoutSeconds <= 31_536_000 else {
            throw ValidationError("--timeout must be a number of seconds, 0 or more, not \(timeoutSeconds).")
        }
    }
}

extension GlobalOptions {
    /// A client of the agent that is meant. The configuration is read when it says where the agent is, or how it is to be spoken to.
    func client() throws -> AgentClient {
        do {
            if let apiAddr {
                return try apiAddr.client(beside: (try? AgentConfiguration.load(file: configurationPath, for: .command))?.api)
            }
            return try configuration().api.client()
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
                    + "configuration's agent only; \(Environment.tokenVariable) in the environment is shown to every one")
        case .refused(_, _, let reason) where !reason.isEmpty: self.init(reason)
        default: self.init("\(error)")
        }
    }
}

/// How rows are printed.
enum CellText {
    /// The cells joined by bars, and a line feed.
    static func append(_ row: [Value], to line: inout [UInt8]) {
        for (index, value) in row.enumerated() {
            if index > 0 { line.append(UInt8(ascii: "|")) }
            append(value, to: &line)
        }
        line.append(UInt8(ascii: "\n"))
    }

    private static func append(_ value: Value, to line: inout [UInt8]) {
        switch value {
        case .null: break
        case .integer(let number): line += "\(number)".utf8
        case .real(let number): line += text(of: number).utf8
        case .text(let bytes): line += bytes
        case .blob(let bytes): line += "x'\(hexadecimalString(bytes))'".utf8
        }
    }

    /// As Corrosion prints them: whole numbers without a fraction.
    private static func text(of number: Double) -> String {
        number == number.rounded() && number.magnitude < 1e15 ? "\(Int64(number))" : "\(number)"
    }

    /// Seconds with microseconds.
    static func seconds(_ duration: Duration) -> String {
        let microseconds = duration.components.seconds * 1_000_000 + duration.components.attoseconds / 1_000_000_000_000
        let fraction = String(microseconds % 1_000_000)
        return "\(microseconds / 1_000_000)." + String(repeating: "0", count: 6 - fraction.count) + fraction
    }
}
