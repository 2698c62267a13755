import PatinaAgent
import PatinaCommandLine
import PatinaProtocol

/// The command group `patina subs`.
struct SubsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "subs", abstract: "Inspect the subscriptions of the local agent.",
        subcommands: [SubsListCommand.self, SubsInfoCommand.self])
}

/// The command `patina subs list`.
struct SubsListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the subscriptions with their ID, hash and SQL.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        try await AdminAnswer(to: .subscriptions, global, dialect: format.dialect).print(format, empty: "there are no subscriptions") {
            Listing(records: $0.first?.array ?? [], columns: ["id", "hash", "sql", "ms_per_sec_cost"])
        }
    }
}

/// The command `patina subs info`.
struct SubsInfoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "info", abstract: "Show one subscription, selected by --hash or --id, with the ID of its last change.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Option(help: "The query hash, as in the corro-query-hash header.")
    var hash: String?

    @Option(help: ArgumentHelp("The subscription ID, as in the corro-query-id header.", valueName: "uuid"))
    var id: ActorID?

    @OptionGroup var format: FormatOptions

    func run() async throws {
        try await AdminAnswer(to: .subscription(hash: hash, id: id), global, dialect: format.dialect).print(format)
    }
}

/// The command group `patina plumtree`.
struct PlumtreeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "plumtree", abstract: "Inspect the broadcast trees.", subcommands: [PlumtreeStatsCommand.self])
}

/// The command `patina plumtree stats`.
struct PlumtreeStatsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stats", abstract: "Show the local agent's eager and lazy peers, and its broadcast caches.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws { try await AdminAnswer(to: .treeStatistics, global, dialect: format.dialect).print(format) }
}
