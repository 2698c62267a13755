import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON

/// The command group `patina token`.
struct TokenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Create, list, rotate and revoke API tokens with per-table rights.",
        discussion: """
            A token belongs to the whole cluster (--cluster) or to the file that api.tokens_file names. Only its rights and a hash are \
            stored, not its secret. Changes to cluster tokens reach all hosts. Changes to the file reach the local agent; for other hosts, \
            copy the file there and run `patina reload`. See docs/guides/security.md.
            """,
        subcommands: [TokenCreateCommand.self, TokenListCommand.self, TokenRotateCommand.self, TokenRevokeCommand.self])
}

/// The command `patina token create`.
struct TokenCreateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create a token and print it. It cannot be shown again.",
        discussion: """
            Standard output contains only the token. --json prints name, token, the rights, and in_force, which is true if the local \
            agent has loaded the token. Separate tables with commas or repeat the option; '*' means all current and future tables. For \
            example: patina token create web --read notes,users --write notes --follow notes

            With --cluster, every host that requires a token accepts this one, and --json lists the hosts that have not confirmed it \
            instead of in_force. Creating a token never makes a host require one; api.require_token does.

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

    @Flag(help: "Allow changes to the shared schema, for the tables that the token may read and write.")
    var schema = false

    @Option(help: ArgumentHelp("Make the token expire after this time, such as 12h or 90d.", valueName: "duration"))
    var ttl: DurationArgument?

    @OptionGroup var place: TokenFileOptions

    @Flag(help: "Print JSON.")
    var json = false

    private var grant: TokenGrant {
        TokenGrant(name, read: read, write: write, follow: follow, administers: administer, changesSchema: schema)
    }

    func validate() throws {
        if let problem = grant.problem { throw ValidationError(problem + ".") }
        _ = try seconds(ttl, of: "--ttl", least: 1)
    }

    func run() async throws {
        let ttl = try seconds(ttl, of: "--ttl", least: 1)
        var grant = grant
        if place.cluster {
            var request = ClusterTokenRequest(.create(grant))
            request.ttl = ttl
            try await ClusterTokenClient(global: global, isJSON: json).issue(request, verb: "created")
            place.warnOfUnknownTables(in: [grant], global)
            return place.warnOfFileToken(name, global)
        }
        grant.expires = ttl.map { TokenTime.after($0, from: unixMilliseconds()) }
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
        outcome?.warnUnlessLoaded()
    }
}

/// The command `patina token rotate`.
struct TokenRotateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate", abstract: "Give a token a new secret and print it. The name and the rights stay the same.",
        discussion: """
            The old secret keeps working during the overlap, so deploy the new one within that time. Then the old secret is rejected and \
            its streams are closed. If it has leaked, use --overlap 0s.

            The command rotates the token of the tokens file if that has the name, and otherwise the cluster's. A cluster token gets its \
            previous lifetime again unless --ttl is given. The output is that of `patina token create`.

            Exit codes: 0 the token was rotated; 1 it was not, or with --overlap 0s a running host may still accept the old secret.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The token's name, as `patina token list` prints it.", valueName: "name"))
    var name: String

    @Option(help: ArgumentHelp("How long the old secret stays valid, such as 0s, 10m or 7d. The default is 1h.", valueName: "duration"))
    var overlap: DurationArgument?

    @Option(help: ArgumentHelp("Make the new secret expire after this time, such as 12h or 90d.", valueName: "duration"))
    var ttl: DurationArgument?

    @OptionGroup var place: TokenFileOptions

    @Flag(help: "Print JSON.")
    var json = false

    private func request() throws -> ClusterTokenRequest {
        var request = ClusterTokenRequest(.rotate(name))
        request.ttl = try seconds(ttl, of: "--ttl", least: 1)
        request.overlap = try seconds(overlap, of: "--overlap", least: 0) ?? TokenTime.defaultOverlap
        return request
    }

    func validate() throws { _ = try request() }

    func run() async throws {
        let request = try request()
        if try await place.selectsCluster(for: name, global) {
            defer { place.warnOfFileToken(name, global) }
            return try await ClusterTokenClient(global: global, isJSON: json).issue(request, verb: "rotated")
        }
        let (file, socket) = try place.find(global)
        let (token, grant) = try file.rotate(name, ttl: request.ttl, overlap: request.overlap)
        if !json { Output.line(token) }
        Output.flush()
        let outcome = await socket.map(TokenFileOptions.Agent.init)?.reload(name, isWanted: true)
        if json {
            let more = [JSONValue.Member("token", .string(token)), .init("in_force", .boolean(outcome == .inForce))]
            Output.line(JSONValue.object(grant.members + more).text)
        } else {
            Output.error("rotated \(name) in \(file.path). Store the token now: it cannot be shown again")
        }
        await place.warnOfClusterToken(name, global)
        if request.overlap == 0, case .failed(let reason) = outcome {
            throw Failure("the agent may still accept the old secret: \(reason)")
        }
        outcome?.warnUnlessLoaded()
    }
}

private func seconds(_ duration: DurationArgument?, of option: String, least: Int) throws -> Int64? {
    try duration?.check(option, in: least...Int(DurationText.longestSeconds))
    return duration.map { Int64($0.seconds) }
}

/// The command `patina token list`.
struct TokenListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the tokens with their rights, and validate the tokens file.",
        discussion: """
            Each line is one token: name, read, write, follow, administer. The command needs no agent and fails if an agent would reject \
            the file, so use it to validate a file before you copy it to other hosts. Expiries and the schema right are shown on a \
            terminal, and with --json or --csv.

            With --cluster, or if no file is configured, it asks the local agent for the cluster's tokens. Each line is then one secret, \
            and also has its state (valid, replaced or expired), its creation, its expiry, and its last use at this agent since it started.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var place: TokenFileOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        if try await place.selectsCluster(for: nil, global) {
            return try await ClusterTokenClient(global: global, isJSON: format.json).list(format)
        }
        let grants = try place.find(global).file.grants()
        let rows = grants.map { [$0.name] + $0.tables.map { $0.names.joined(separator: ",") } + [$0.administers ? "yes" : "no"] }
        var listing = Listing(columns: ["name", "read", "write", "follow", "administer"], rows: rows.map { $0.map(JSONValue.string) })
        if grants.contains(where: { $0.expires != nil }) {
            listing.columns.append("expires")
            for (index, grant) in grants.enumerated() { listing.rows[index].append(.string(grant.expires.map(TokenTime.text) ?? "")) }
        }
        if grants.contains(where: \.changesSchema) {
            listing.columns.append("schema")
            for (index, grant) in grants.enumerated() { listing.rows[index].append(.string(grant.changesSchema ? "yes" : "no")) }
        }
        format.print(listing, json: grants.map { JSONValue.object($0.members).text + "\n" }.joined(), empty: "there are no tokens") {
            for row in rows { Output.record(row[0], row[1], row[2], row[3], row[4]) }
        }
        place.warnOfUnknownTables(in: grants, global)
        if await !place.clusterNames(global).isEmpty {
            Output.error("the cluster has tokens too: `patina token list --cluster` shows them")
        }
    }
}

/// The command `patina token revoke`.
struct TokenRevokeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Revoke a token. Agents reject it and close its streams.",
        discussion: """
            The command revokes the token of the tokens file if that has the name, and otherwise the cluster's. An agent still requires \
            authentication after its last token is revoked.

            A cluster token is revoked on all hosts, and the command lists those that have not confirmed it. A token of the file stays \
            valid on other hosts until they load the updated file; --json prints name and in_force, which is true if the local agent has \
            loaded the change.

            Exit codes: 0 the token was revoked; 1 the token does not exist, the file cannot be changed, the local agent still accepts \
            the token, or a running host has not confirmed the revocation of a cluster token.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The token's name, as `patina token list` prints it.", valueName: "name"))
    var name: String

    @OptionGroup var place: TokenFileOptions

    @Flag(help: "Print JSON.")
    var json = false

    func run() async throws {
        if try await place.selectsCluster(for: name, global) {
            defer { place.warnOfFileToken(name, global) }
            return try await ClusterTokenClient(global: global, isJSON: json).revoke(name)
        }
        let (file, socket) = try place.find(global)
        try file.revoke(name)
        let outcome = await socket.map(TokenFileOptions.Agent.init)?.reload(name, isWanted: false)
        let report = JSONValue.members(("name", .string(name)), ("in_force", .boolean(outcome == .inForce)))
        Output.line(json ? report.text : "removed \(name) from \(file.path)\(outcome == .inForce ? ", and the agent refuses it" : "")")
        await place.warnOfClusterToken(name, global)
        switch outcome {
        case .failed(let reason): throw Failure("the agent may still accept the token: \(reason)")
        case .absent: Output.error("no agent runs here")
        case .inForce, nil: break
        }
    }
}

/// The options that select where a `token` command finds its tokens.
struct TokenFileOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Use this tokens file instead of api.tokens_file. No configuration is read and no agent is notified.", valueName: "path"))
    var file: String?

    @Flag(help: "Use the cluster's tokens, which all hosts share, through the local agent's admin socket.")
    var cluster = false

    func validate() throws {
        if cluster, file != nil { throw ValidationError("--cluster and --file exclude each other.") }
    }

    /// Whether a command about existing tokens means the cluster's. Without an option, the configured file comes first.
    fileprivate func selectsCluster(for name: String?, _ global: GlobalOptions) async throws -> Bool {
        guard !cluster, file == nil else { return cluster }
        guard try global.configuration().api.tokensFile != nil else { return true }
        // A file that cannot be read may have the name, and the agent then still accepts that token.
        guard let name, let grants = try? find(global).file.grants(), !grants.contains(where: { $0.name == name }) else { return false }
        return await clusterNames(global).contains(name)
    }

    private func isInFile(_ name: String, _ global: GlobalOptions) -> Bool {
        (try? find(global).file.grants())?.contains { $0.name == name } ?? false
    }

    /// Empty with `--file`, and if the agent does not answer.
    fileprivate func clusterNames(_ global: GlobalOptions) async -> [String] {
        file == nil ? await ClusterTokenClient(global: global, isJSON: false).names() : []
    }

    fileprivate func warnOfFileToken(_ name: String, _ global: GlobalOptions) {
        if isInFile(name, global) { Output.error("warning: the tokens file has a separate token \(name), which stays valid") }
    }

    fileprivate func warnOfClusterToken(_ name: String, _ global: GlobalOptions) async {
        guard await clusterNames(global).contains(name) else { return }
        Output.error("warning: the cluster has a separate token \(name), which stays valid: repeat the command with --cluster to change it")
    }

    /// - Returns: the tokens file, and the admin socket of the agent that uses it, if known.
    fileprivate func find(_ global: GlobalOptions) throws -> (file: TokenFile, socket: String?) {
        if let file { return (TokenFile(path: file), nil) }
        let configuration = try global.configuration()
        guard let path = configuration.api.tokensFile else {
            throw Failure(
                "\(global.configurationPath) has no tokens file: add tokens_file = \"/etc/patina/tokens.toml\" under [api], "
                    + "create a token, and restart the agent, which then requires a token from every client. Or pass a file with "
                    + "--file, or create a token for all hosts with --cluster")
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

            func warnUnlessLoaded() {
                switch self {
                case .failed(let reason): Output.error("warning: the agent has not loaded the token yet: \(reason)")
                case .absent: Output.error("no agent runs here; it will load the token when it starts")
                case .inForce: break
                }
            }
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
