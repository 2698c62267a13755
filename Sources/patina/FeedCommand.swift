import Glibc
import PatinaClient
import PatinaCommandLine
import PatinaJSON

/// The command `patina feed`.
struct FeedCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "feed",
        abstract: "Stream all row changes, one JSON object per line.",
        discussion: """
            Each line has an ID and the row before and after the change. If the agent restarts, the command resumes automatically. To \
            resume in a later run, pass the last ID to --after. The agent keeps recent changes for a week after the last request for the \
            feed.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions

    @Option(help: ArgumentHelp("Start after the change with this ID, instead of now.", valueName: "id"))
    var after: UInt64?

    @Option(name: .customLong("table"), help: ArgumentHelp("Show only changes to this table. May be repeated.", valueName: "name"))
    var tables: [String] = []

    @OptionGroup(isInUsage: false) var format: FormatOptions

    private static let columns = ["id", "commit", "table", "type", "key", "old", "new", "actor", "version"]

    func run() throws {
        let client = try global.client(authentication)
        // A table would buffer rows indefinitely, so a terminal gets JSON too.
        var printer = format.csv ? format.form.map { RowPrinter($0, columns: Self.columns) } : nil
        var last = after
        var pause: UInt32 = 1
        while true {
            do {
                let lines = try client.changeLines(after: last, tables: tables)
                while let line = try lines.next() {
                    pause = 1
                    last = lines.last
                    if printer == nil {
                        Output.bytes(line + [UInt8(ascii: "\n")])
                    } else if let change = (try? JSONValue(json: line))?["change"] {
                        printer?.add(Self.columns.map { change[$0] ?? .null })
                    }
                    Output.flush()
                }
            } catch AgentClientError.lost(_, let reason) {
                throw Failure(reason)
            } catch AgentClientError.refused(let request, 401, let reason) {
                throw Failure(.refused(request: request, status: 401, reason: reason))
            } catch AgentClientError.refused(_, let status, let reason) where status < 500 {
                throw Failure(reason)
            } catch {
                // Retry only if the agent has responded before; otherwise the address is probably wrong.
                guard last != nil else { throw Failure("\(error)") }
                Output.error("\(error); trying again in \(pause) s")
            }
            sleep(pause)
            pause = min(pause * 2, 30)
        }
    }
}
