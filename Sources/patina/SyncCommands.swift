import PatinaAgent
import PatinaCommandLine
import PatinaJSON
import PatinaProtocol

struct SyncCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sync", abstract: "Which versions the agent on this host has, and which it lacks.",
        subcommands: [SyncGenerateCommand.self, SyncCheckCommand.self, SyncReconcileCommand.self, SyncBufferedCommand.self])
}

struct SyncGenerateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "generate", abstract: "Prints for each actor the highest version that is known, and those that are missing.",
        discussion: """
            One JSON object: "heads" has the highest versions, "need" the gaps below them, "partial_need" the versions of which a part is \
            here. Tables and CSV have a row for each actor.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        let answer = try await AdminAnswer(to: .syncState, global, dialect: format.dialect)
        try answer.print(format, headline: "generating sync...", empty: "nobody has written yet") { Self.listing(of: $0.first ?? .null) }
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

struct SyncCheckCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check-bookie-consistency",
        abstract: "Says whether the agent and its database agree about the versions that are here.",
        discussion: "Exit codes: 0 they agree; 1 they do not, or no agent answers.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        let answer = try await AdminAnswer(to: .checkBookkeeping, global, dialect: format.dialect)
        try answer.print(format, headline: "checking in-memory and DB bookie consistency...")
    }
}

struct SyncReconcileCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reconcile-gaps", abstract: "Has the agent take over what its database says of the versions that are here.",
        discussion: "For an agent of which `patina sync check-bookie-consistency` complains. Others keep their gaps in order by themselves."
    )

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws { try await AdminAnswer(to: .reconcileGaps, global).tell() }
}

struct SyncBufferedCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "process-buffered-changes", abstract: "Has the agent apply a version of which all parts are here.",
        discussion: """
            For scripts that were written for Corrosion: an agent applies a version by itself as soon as it can. `patina db waiting` says \
            why one waits.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var named: VersionArguments

    @Option(help: ArgumentHelp("Has no effect: a version is applied as a whole.", valueName: "count"))
    var chunkSize: UInt64 = 1_000

    func run() async throws {
        try await AdminAnswer(to: .processBufferedChanges(actor: named.actorId, version: named.number, chunkSize: chunkSize), global).tell()
    }
}

struct ActorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "actor", abstract: "What the agent on this host has of one writer.", subcommands: [ActorVersionCommand.self])
}

struct ActorVersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Prints what is here of one version.",
        discussion: """
            As JSON: "current" for a version that is whole, "partial" with the parts that have come, a text for one of which nothing is \
            left, and null for one that is missing. Fails for an actor that the agent has never heard of.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var named: VersionArguments
    @OptionGroup var format: FormatOptions

    func run() async throws {
        let answer = try await AdminAnswer(to: .actorVersion(actor: named.actorId, version: named.number), global, dialect: format.dialect)
        try answer.print(format, empty: "this version is not here") { documents in
            var listing = Listing(fields: documents.first ?? .null)
            if documents == [.null] { listing.rows = [] }
            return listing
        }
    }
}

/// One version of one actor.
struct VersionArguments: ParsableArguments {
    @Argument(help: "Who wrote it: a UUID, as `patina sync generate` prints them.")
    var actorId: ActorID

    @Argument(help: ArgumentHelp("Its number.", valueName: "version"))
    var number: UInt64
}
