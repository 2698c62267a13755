import PatinaAgent
import PatinaCommandLine
import PatinaProtocol

struct SubsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "subs", abstract: "The queries that clients follow at the agent on this host.",
        subcommands: [SubsListCommand.self, SubsInfoCommand.self])
}

struct SubsListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Prints the subscriptions, each with its id, its hash and its SQL.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        try await AdminAnswer(to: .subscriptions, global, dialect: format.dialect).print(format, empty: "no query is followed") {
            Listing(records: $0.first?.array ?? [], columns: ["id", "hash", "sql", "ms_per_sec_cost"])
        }
    }
}

struct SubsInfoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "info", abstract: "Prints one subscription, which --hash or --id names, with the id of its last change.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Option(help: "The hash of its query, as in the header corro-query-hash.")
    var hash: String?

    @Option(help: ArgumentHelp("Its id, as in the header corro-query-id.", valueName: "uuid"))
    var id: ActorID?

    @OptionGroup var format: FormatOptions

    func run() async throws {
        try await AdminAnswer(to: .subscription(hash: hash, id: id), global, dialect: format.dialect).print(format)
    }
}

struct PlumtreeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "plumtree", abstract: "The trees along which writes are broadcast.", subcommands: [PlumtreeStatsCommand.self])
}

struct PlumtreeStatsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stats", abstract: "Prints the eager and the lazy peers of the agent on this host, and what it keeps for them.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws { try await AdminAnswer(to: .treeStatistics, global, dialect: format.dialect).print(format) }
}
