import Glibc
import PatinaClient
import PatinaCommandLine
import PatinaJSON

struct FeedCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "feed",
        abstract: "Prints every change of every replicated row as it happens, one JSON object a line.",
        discussion: """
            Each line has the row before and after, and an id. When the agent restarts, the command goes on by itself where it was; to go \
            on in another run, pass the last id to --after. The agent keeps the last changes for a week after somebody asked for them.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Options of the token", isInUsage: false) var shown: ShownTokenOptions

    @Option(help: ArgumentHelp("Begin behind the change of this id, not with the present.", valueName: "id"))
    var after: UInt64?

    @Option(name: .customLong("table"), help: ArgumentHelp("Only changes of this table. May be repeated.", valueName: "name"))
    var tables: [String] = []

    @OptionGroup(isInUsage: false) var format: FormatOptions

    private static let columns = ["id", "commit", "table", "type", "key", "old", "new", "actor", "version"]

    func run() throws {
        let client = try global.client(shown)
        // A table would wait for rows that may never come, so a terminal gets JSON too.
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
                // An agent that was never there is no agent that restarts.
                guard last != nil else { throw Failure("\(error)") }
                Output.error("\(error); trying again in \(pause) s")
            }
            sleep(pause)
            pause = min(pause * 2, 30)
        }
    }
}
