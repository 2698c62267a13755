import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON

struct QuarantineCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "quarantine", abstract: "Lists and retries the versions and templates that have crashed the agent.",
        discussion: "Asks the agent on its admin socket, so it must run on this host. docs/internals/quarantine.md says more.",
        subcommands: [QuarantineListCommand.self, QuarantineRetryCommand.self])
}

struct QuarantineListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Prints what is quarantined on this host, why, and what to do.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @OptionGroup var format: FormatOptions

    func run() async throws {
        format.print(entries: "quarantined", of: try await global.ask(.list)) { entry in
            "\(entry["since"]?.string ?? "") \(entry["problem"]?.string ?? "")"
        }
    }
}

struct QuarantineRetryCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "retry", abstract: "Makes the agent try quarantined work again.",
        discussion: """
            The agent retries within a few seconds. If the cause is still there, it crashes once more, and its next start quarantines the \
            work again.

            Exit codes: 0 the work is released, or nothing is quarantined; 1 the id is not quarantined, or no agent answers.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @OptionGroup var format: FormatOptions

    @Argument(help: ArgumentHelp("One entry, as patina quarantine list names it. (default: all entries)", valueName: "id"))
    var id: String?

    func run() async throws {
        format.print(entries: "retried", of: try await global.ask(.retry(id: id))) { "retrying \($0["id"]?.string ?? "")" }
    }
}

extension FormatOptions {
    /// Prints the entries that an answer has under `key`. The plain text is a line for each.
    fileprivate func print(entries key: String, of answer: JSONValue, line: (JSONValue) -> String) {
        let entries = answer[key]?.array ?? []
        defer { Output.flush() }
        guard !isChosen else { return print(Listing(records: entries, columns: ["id"]), json: answer.indentedText + "\n") {} }
        if entries.isEmpty { Output.line("nothing is quarantined") }
        for entry in entries { Output.line(VisibleText.shown(line(entry))) }
    }
}

extension GlobalOptions {
    fileprivate func ask(_ order: QuarantineOrder) async throws -> JSONValue { try await document(for: .quarantine(order)) }
}
