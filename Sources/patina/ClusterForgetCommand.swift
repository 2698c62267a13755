import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON

/// The command `patina cluster forget`.
struct ClusterForget: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "forget", abstract: "Make all hosts forget a host that has failed or left. It may return.",
        discussion: """
            Run this on any other host. The host disappears from the status, the alerts and the service catalog, as with `consul \
            force-leave`. Nothing is revoked, so it is a member again if its agent returns. To shut it out for good, use `patina cluster \
            remove`. See docs/guides/hosts.md.

            Exit codes: 0 the host is forgotten, or was already; 1 the host is alive or unknown, --prune had to keep its rows (the host \
            is still forgotten), or the agent is unreachable.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The host's name.", valueName: "name"))
    var name: String

    @Flag(help: "Also delete its services, checks and metadata from the tables now, instead of after 24 hours.")
    var prune = false

    @OptionGroup var format: FormatOptions

    func validate() throws { guard !name.isEmpty else { throw ValidationError("The host's name must not be empty.") } }

    func run() async throws {
        let answer = try await global.document(for: .host(.forget(name: name, prunes: prune)))
        format.print(report: answer.indentedText + "\n") { for line in outcome(answer) { Output.line(VisibleText.escaped(line)) } }
        Output.flush()
        if prune, answer["pruned"] != .boolean(true) { throw ExitCode(1) }
    }

    private func outcome(_ answer: JSONValue) -> [String] {
        var lines = (answer["forgotten"]?.array ?? []).map { member in
            "Forgot \(name) (\(member["address"]?.string ?? ""), actor \(member["actor"]?.string ?? ""))."
        }
        if lines.isEmpty { lines.append("Already forgotten: \(name).") }
        let isInUse = answer["name_in_use"] == .boolean(true)
        if isInUse { lines.append("Another member has the same name, and is not affected.") }
        guard prune else { return lines }
        if answer["pruned"] == .boolean(true) { return lines + ["Its services and checks are deleted from the tables."] }
        let reason = isInUse ? "they may belong to that member" : "a member whose name is not known yet may own them: try again later"
        return lines + ["The services and checks under this name were kept, because \(reason)."]
    }
}
