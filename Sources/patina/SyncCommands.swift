import PatinaAgent
import PatinaCommandLine
import PatinaJSON
import PatinaProtocol

/// The command group `patina sync`.
struct SyncCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sync", abstract: "Inspect the anti-entropy state of the local agent.",
        subcommands: [SyncGenerateCommand.self, SyncCheckCommand.self, SyncReconcileCommand.self, SyncBufferedCommand.self])
}

/// The command `patina sync generate`.
struct SyncGenerateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "generate", abstract: "Print the highest known version and the missing versions of each actor.",
        discussion: """
            The output is a JSON object. "heads" has the highest versions, "need" the gaps below them, and "partial_need" the partially \
            received versions. The table and CSV formats have one row per actor.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        let answer = try await AdminAnswer(to: .syncState, global, dialect: format.dialect)
        try answer.print(format, headline: "generating sync...", empty: "no actor has written yet") { Self.listing(of: $0.first ?? .null) }
    }

    private static func listing(of state: JSONValue) -> Listing {
        func members(_ value: JSONValue?) -> [JSONValue.Member] { if case .object(let members)? = value { members } else { [] } }
        func list(_ texts: [String]) -> JSONValue { texts.isEmpty ? .null : .string(texts.joined(separator: " ")) }
        let rows = members(state["heads"]).map { head -> [JSONValue] in
            let gaps = (state["need"]?[head.key]?.array ?? []).map { range in
                let (start, end) = (range["start"]?.text ?? "", range["end"]?.text ?? "")
                return start == end ? start : "\(start)-\(end)"
            }
            return [.string(head.key), head.value, list(gaps), list(members(state["partial_need"]?[head.key]).map(\.key))]
        }
        return Listing(columns: ["actor", "head", "missing", "partial"], rows: rows)
    }
}

/// The command `patina sync check-bookie-consistency`.
struct SyncCheckCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check-bookie-consistency",
        abstract: "Check that the agent's in-memory version state matches its database.",
        discussion: "Exit codes: 0 they match; 1 they differ, or the agent is unreachable.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        let answer = try await AdminAnswer(to: .checkBookkeeping, global, dialect: format.dialect)
        try answer.print(format, headline: "checking in-memory and DB bookie consistency...")
    }
}

/// The command `patina sync reconcile-gaps`.
struct SyncReconcileCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reconcile-gaps", abstract: "Reload the agent's version state from its database.",
        discussion: "Use this only if `patina debug sync check-bookie-consistency` fails. Agents normally track their gaps automatically."
    )

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws { try await AdminAnswer(to: .reconcileGaps, global).printResult() }
}

/// The command `patina sync process-buffered-changes`.
struct SyncBufferedCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "process-buffered-changes", abstract: "Apply a buffered version whose chunks have all arrived.",
        discussion: """
            This command exists for scripts that were written for Corrosion. The agent applies each version automatically as soon as it \
            can. `patina debug db waiting` shows why a version is deferred.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var named: VersionArguments

    @Option(help: ArgumentHelp("Has no effect: a version is applied as a whole.", valueName: "count"))
    var chunkSize: UInt64 = 1_000

    func run() async throws {
        try await AdminAnswer(to: .processBufferedChanges(actor: named.actorId, version: named.number, chunkSize: chunkSize), global)
            .printResult()
    }
}

/// The command group `patina actor`.
struct ActorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "actor", abstract: "Inspect the versions of one actor (writer).", subcommands: [ActorVersionCommand.self])
}

/// The command `patina actor version`.
struct ActorVersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Show the local state of one version.",
        discussion: """
            The JSON output is "current" for a complete version, "partial" with the received ranges, a string for a version that is fully \
            overwritten, and null for a missing one. The command fails if the actor is unknown.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var named: VersionArguments
    @OptionGroup var format: FormatOptions

    func run() async throws {
        let answer = try await AdminAnswer(to: .actorVersion(actor: named.actorId, version: named.number), global, dialect: format.dialect)
        try answer.print(format, empty: "the agent does not have this version") { documents in
            var listing = Listing(fields: documents.first ?? .null)
            if documents == [.null] { listing.rows = [] }
            return listing
        }
    }
}

/// The arguments that identify one version: an actor ID and a version number.
struct VersionArguments: ParsableArguments {
    @Argument(help: "The actor ID, a UUID as printed by `patina debug sync generate`.")
    var actorId: ActorID

    @Argument(help: ArgumentHelp("The version number.", valueName: "version"))
    var number: UInt64
}
