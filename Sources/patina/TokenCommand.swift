import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON

struct TokenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Makes, lists and revokes named tokens, which say who may read, write and follow which tables.",
        discussion: """
            They are kept in the file that api.tokens_file names, without their secrets. The agent of this host takes a change at once. \
            For other hosts copy the file there, and run `patina reload`. docs/guides/security.md says more.
            """,
        subcommands: [TokenCreateCommand.self, TokenListCommand.self, TokenRevokeCommand.self])
}

struct TokenCreateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Makes a token and prints it, this once.",
        discussion: """
            Standard output has the token and nothing else; --json prints name, token, the rights, and in_force: whether the agent of this \
            host has taken it. Tables are given with commas or by repeating the option; '*' is all of them, those of the future too. \
            For example: patina token create web --read notes,users --write notes --follow notes

            A file that is not there is made, for the agent's user alone. Exit codes: 0 the token is in the file; 1 it is not.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("Who it is for, in a to z, digits, _ and -. Errors and the log of writes name it.", valueName: "name"))
    var name: String

    @Option(help: ArgumentHelp("Tables and views that it may query.", valueName: "tables"))
    var read: [String] = []

    @Option(
        help: ArgumentHelp("Tables into which it may insert; with --read it may change and delete their rows too.", valueName: "tables"))
    var write: [String] = []

    @Option(help: ArgumentHelp("Tables whose changes it may follow: subscriptions, updates, the feed.", valueName: "tables"))
    var follow: [String] = []

    @Flag(help: "It may see the node's status, the cluster, and the node's own tables.")
    var administer = false

    @OptionGroup var place: TokenFileOptions

    @Flag(help: "Print JSON.")
    var json = false

    private var grant: TokenGrant { TokenGrant(name, read: read, write: write, follow: follow, administers: administer) }

    func validate() throws {
        if let mistake = grant.mistake { throw ValidationError(mistake + ".") }
    }

    func run() async throws {
        let (file, socket) = try place.find(global)
        let token = try file.create(grant)
        // Whatever becomes of the agent, the secret is out.
        if !json { Output.line(token) }
        Output.flush()
        let outcome = await socket.map(TokenFileOptions.Agent.init)?.reload(name, isWanted: true)
        if json {
            let more = [JSONValue.Member("token", .string(token)), .init("in_force", .boolean(outcome == .inForce))]
            Output.line(JSONValue.object(grant.members + more).text)
        } else {
            Output.error("\(name) is in \(file.path). Keep the token now: it cannot be shown again")
        }
        place.warnOfUnknownTables(in: [grant], global)
        switch outcome {
        case .failed(let reason): Output.error("warning: the agent has not taken it yet: \(reason)")
        case .absent: Output.error("no agent runs here; it takes the token when it starts")
        case .inForce, nil: break
        }
    }
}

struct TokenListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Prints the tokens of the file with their rights, or says what is wrong with it.",
        discussion: """
            One token a line: name, read, write, follow, administer. It asks no agent, and fails for a file that an agent would refuse: \
            so it checks one before it is copied to other hosts.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var place: TokenFileOptions
    @OptionGroup var format: FormatOptions

    func run() throws {
        let grants = try place.find(global).file.grants()
        let rows = grants.map { [$0.name] + $0.tables.map { $0.names.joined(separator: ",") } + [$0.administers ? "yes" : "no"] }
        let listing = Listing(columns: ["name", "read", "write", "follow", "administer"], rows: rows.map { $0.map(JSONValue.string) })
        format.print(listing, json: grants.map { JSONValue.object($0.members).text + "\n" }.joined(), empty: "there are no tokens") {
            for row in rows { Output.record(row[0], row[1], row[2], row[3], row[4]) }
        }
        place.warnOfUnknownTables(in: grants, global)
    }
}

struct TokenRevokeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Takes a token out of the file. The agent of this host refuses it from then on, and ends its streams.",
        discussion: """
            Other hosts take it until they have the file too. An agent without any token left goes on demanding one. --json prints name, \
            and in_force: whether the agent of this host has taken the change.

            Exit codes: 0 it is revoked; 1 there is no such token, the file cannot be changed, or an agent runs here that still takes it.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The token's name, as `patina token list` prints it.", valueName: "name"))
    var name: String

    @OptionGroup var place: TokenFileOptions

    @Flag(help: "Print JSON.")
    var json = false

    func run() async throws {
        let (file, socket) = try place.find(global)
        try file.revoke(name)
        let outcome = await socket.map(TokenFileOptions.Agent.init)?.reload(name, isWanted: false)
        let report = JSONValue.members(("name", .string(name)), ("in_force", .boolean(outcome == .inForce)))
        Output.line(json ? report.text : "\(name) is out of \(file.path)\(outcome == .inForce ? ", and the agent refuses it" : "")")
        switch outcome {
        case .failed(let reason): throw Failure("the agent may still take the token: \(reason)")
        case .absent: Output.error("no agent runs here")
        case .inForce, nil: break
        }
    }
}

struct TokenFileOptions: ParsableArguments {
    @Option(help: ArgumentHelp("This file, in place of api.tokens_file: no configuration is read, and no agent told.", valueName: "path"))
    var file: String?

    /// - Returns: with the admin socket of the agent that reads it, if that is known.
    fileprivate func find(_ global: GlobalOptions) throws -> (file: TokenFile, socket: String?) {
        if let file { return (TokenFile(path: file), nil) }
        let configuration = try global.configuration()
        guard let path = configuration.api.tokensFile else {
            throw Failure(
                "\(global.configurationPath) names no file of tokens: write tokens_file = \"/etc/patina/tokens.toml\" under [api], make a "
                    + "token, and restart the agent, which then demands one of everybody. Or name a file with --file")
        }
        return (TokenFile(path: path, database: configuration.database.path), configuration.admin.socketPath)
    }

    fileprivate func warnOfUnknownTables(in grants: [TokenGrant], _ global: GlobalOptions) {
        guard file == nil, let configuration = try? global.configuration() else { return }
        for warning in UnknownTables.warnings(of: grants, configuration) { Output.error("warning: \(warning)") }
    }

    fileprivate struct Agent {
        enum Outcome: Equatable {
            case inForce, absent
            case failed(String)
        }

        let socket: String

        /// Has it read the file, and looks whether it has a token then.
        func reload(_ name: String, isWanted: Bool) async -> Outcome {
            switch await TokenReload.ask(at: socket) {
            case .taken(let names, _) where names.contains(name) == isWanted: .inForce
            case .taken(_, let file): .failed("it reads another file, \(file): restart it")
            case .absent: .absent
            case .failed(let reason): .failed(reason)
            }
        }
    }
}

/// The token that a command shows to the HTTP API.
struct ShownTokenOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Show the agent the token in this file, in place of the configuration's.", valueName: "path"))
    var tokenFile: String?

    @Option(
        help: ArgumentHelp(
            "The same with the token itself, which others on this host can then see; they cannot in \(Environment.tokenVariable).",
            valueName: "token"))
    var token: String?

    func validate() throws {
        if token != nil, tokenFile != nil { throw ValidationError("--token and --token-file exclude each other.") }
    }

    /// Nil when none is given.
    func value() throws -> String? {
        if let tokenFile { return try ShownToken.read(tokenFile) }
        return try token.map { try ShownToken.checked($0, of: "--token") }
    }
}
