import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON

/// The command group `patina quarantine`.
struct QuarantineCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "quarantine", abstract: "List or retry the versions and templates that crashed the agent.",
        discussion: "These commands use the admin socket, so they must run on the agent's host. See docs/guides/quarantine.md.",
        subcommands: [QuarantineListCommand.self, QuarantineRetryCommand.self])
}

/// The command `patina quarantine list`.
struct QuarantineListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the quarantined work on this host, with its cause and the next step.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @OptionGroup var format: FormatOptions

    func run() async throws {
        format.print(entries: "quarantined", of: try await global.ask(.list)) { entry in
            "\(entry["since"]?.string ?? "") \(entry["problem"]?.string ?? "")"
        }
    }
}

/// The command `patina quarantine retry`.
struct QuarantineRetryCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "retry", abstract: "Make the agent retry quarantined work.",
        discussion: """
            The agent retries within a few seconds. If the cause remains, it crashes again and quarantines the work at its next start.

            Exit codes: 0 the work was released, or nothing is quarantined; 1 the ID is not quarantined, or the agent is unreachable.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @OptionGroup var format: FormatOptions

    @Argument(help: ArgumentHelp("An ID from patina debug quarantine list. (default: all entries)", valueName: "id"))
    var id: String?

    func run() async throws {
        format.print(entries: "retried", of: try await global.ask(.retry(id: id))) { "retrying \($0["id"]?.string ?? "")" }
    }
}

extension FormatOptions {
    /// Prints the entries under `key` in a response. The plain format has one line per entry.
    fileprivate func print(entries key: String, of answer: JSONValue, line: (JSONValue) -> String) {
        let entries = answer[key]?.array ?? []
        defer { Output.flush() }
        guard !isChosen else { return print(Listing(records: entries, columns: ["id"]), json: answer.indentedText + "\n") {} }
        if entries.isEmpty { Output.line("nothing is quarantined") }
        for entry in entries { Output.line(VisibleText.escaped(line(entry))) }
    }
}

extension GlobalOptions {
    fileprivate func ask(_ order: AdminQuarantineCommand) async throws -> JSONValue { try await document(for: .quarantine(order)) }
}
