import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON

/// The command group `patina token`.
struct TokenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Create, list and revoke API tokens with per-table rights.",
        discussion: """
            The file that api.tokens_file names stores the tokens' rights and hashes, not their secrets. The local agent applies changes \
            immediately. For other hosts, copy the file there and run `patina reload`. See docs/guides/security.md.
            """,
        subcommands: [TokenCreateCommand.self, TokenListCommand.self, TokenRevokeCommand.self])
}

/// The command `patina token create`.
struct TokenCreateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create a token and print it. It cannot be shown again.",
        discussion: """
            Standard output contains only the token. --json prints name, token, the rights, and in_force, which is true if the local \
            agent has loaded the token. Separate tables with commas or repeat the option; '*' means all current and future tables. For \
            example: patina token create web --read notes,users --write notes --follow notes

            A missing tokens file is created, readable only by the agent's user. Exit codes: 0 the token was saved; 1 it was not.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(
        help: ArgumentHelp(
            "The token's name, made of a to z, digits, _ and -. It appears in errors and in the write log.", valueName: "name"))
    var name: String

    @Option(help: ArgumentHelp("Tables and views that the token may query.", valueName: "tables"))
    var read: [String] = []

    @Option(
        help: ArgumentHelp(
            "Tables that the token may insert into. With --read, it may also update and delete their rows.", valueName: "tables"))
    var write: [String] = []

    @Option(
        help: ArgumentHelp(
            "Tables that the token may subscribe to, through subscriptions, updates or the change feed.", valueName: "tables"))
    var follow: [String] = []

    @Flag(help: "Allow access to the node's status, the cluster status and internal tables.")
    var administer = false

    @OptionGroup var place: TokenFileOptions

    @Flag(help: "Print JSON.")
    var json = false

    private var grant: TokenGrant { TokenGrant(name, read: read, write: write, follow: follow, administers: administer) }

    func validate() throws {
        if let problem = grant.problem { throw ValidationError(problem + ".") }
    }

    func run() async throws {
        let (file, socket) = try place.find(global)
        let token = try file.create(grant)
        // Print the secret first, so that it is not lost if the agent does not respond.
        if !json { Output.line(token) }
        Output.flush()
        let outcome = await socket.map(TokenFileOptions.Agent.init)?.reload(name, isWanted: true)
        if json {
            let more = [JSONValue.Member("token", .string(token)), .init("in_force", .boolean(outcome == .inForce))]
            Output.line(JSONValue.object(grant.members + more).text)
        } else {
            Output.error("saved \(name) in \(file.path). Store the token now: it cannot be shown again")
        }
        place.warnOfUnknownTables(in: [grant], global)
        switch outcome {
        case .failed(let reason): Output.error("warning: the agent has not loaded the token yet: \(reason)")
        case .absent: Output.error("no agent runs here; it will load the token when it starts")
        case .inForce, nil: break
        }
    }
}

/// The command `patina token list`.
struct TokenListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the tokens with their rights, and validate the tokens file.",
        discussion: """
            Each line is one token: name, read, write, follow, administer. The command needs no agent and fails if an agent would reject \
            the file, so use it to validate a file before you copy it to other hosts.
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

/// The command `patina token revoke`.
struct TokenRevokeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Revoke a token. The local agent rejects it immediately and closes its streams.",
        discussion: """
            Other hosts accept the token until they load the updated file. An agent still requires authentication after its last token is \
            revoked. --json prints name and in_force, which is true if the local agent has loaded the change.

            Exit codes: 0 the token was revoked; 1 the token does not exist, the file cannot be changed, or the local agent still accepts \
            the token.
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
        Output.line(json ? report.text : "removed \(name) from \(file.path)\(outcome == .inForce ? ", and the agent refuses it" : "")")
        switch outcome {
        case .failed(let reason): throw Failure("the agent may still accept the token: \(reason)")
        case .absent: Output.error("no agent runs here")
        case .inForce, nil: break
        }
    }
}

/// The option that selects the tokens file of a `token` command.
struct TokenFileOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Use this tokens file instead of api.tokens_file. No configuration is read and no agent is notified.", valueName: "path"))
    var file: String?

    /// - Returns: the tokens file, and the admin socket of the agent that uses it, if known.
    fileprivate func find(_ global: GlobalOptions) throws -> (file: TokenFile, socket: String?) {
        if let file { return (TokenFile(path: file), nil) }
        let configuration = try global.configuration()
        guard let path = configuration.api.tokensFile else {
            throw Failure(
                "\(global.configurationPath) has no tokens file: add tokens_file = \"/etc/patina/tokens.toml\" under [api], "
                    + "create a token, and restart the agent, which then requires a token from every client. Or pass a file with "
                    + "--file")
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

        /// Makes the agent reload the tokens file, and verifies that the token is then present or absent as expected.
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

/// The options that supply the bearer token for the HTTP API.
struct BearerTokenOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Authenticate with the token in this file instead of the one in the configuration.", valueName: "path"))
    var tokenFile: String?

    @Option(
        help: ArgumentHelp(
            "Authenticate with this token. Other users of the host can see arguments, so prefer \(Environment.tokenVariable).",
            valueName: "token"))
    var token: String?

    func validate() throws {
        if token != nil, tokenFile != nil { throw ValidationError("--token and --token-file exclude each other.") }
    }

    /// Nil when none is given.
    func value() throws -> String? {
        if let tokenFile { return try PresentedToken.read(tokenFile) }
        return try token.map { try PresentedToken.checked($0, of: "--token") }
    }
}
