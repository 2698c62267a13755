import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaTrust

/// The command group `patina join-token`.
struct JoinTokenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join-token", abstract: "Create, list or revoke the tokens with which new hosts join.",
        discussion: "These commands affect the whole cluster. They use the admin socket, so run them on any member's host. See "
            + "docs/guides/hosts.md.",
        subcommands: [JoinTokenCreate.self, JoinTokenList.self, JoinTokenRevoke.self])
}

/// The command `patina join-token create`.
struct JoinTokenCreate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Print a new token for `patina init join --token`.",
        discussion: """
            Keep the token secret, because anyone who has it can join until it expires. It is printed once, and the cluster does not store \
            it. A reusable token works at every signer, also after the CA is rotated.
            """)

    @Option(help: ArgumentHelp("How long the token is valid, such as 30m, 24h or 90d.", valueName: "duration"))
    var ttl = DurationArgument(seconds: 86_400)

    @Flag(help: "Admit only one host. This host must be a signer, and only it accepts the token.")
    var singleUse = false

    @Flag(help: "Mark the joining hosts as ephemeral, so that their loss raises no alert.")
    var ephemeral = false

    @Option(help: ArgumentHelp("A DNS name or address of members, to try before their present addresses. Repeatable.", valueName: "host"))
    var server: [String] = []

    @OptionGroup var format: FormatOptions
    @OptionGroup(title: "Global options") var global: GlobalOptions

    func validate() throws { _ = try order() }

    private func order() throws -> AdminJoinCommand {
        try ttl.check("--ttl", in: AdminJoinCommand.lifetimes)
        return .createToken(
            seconds: ttl.seconds, isSingleUse: singleUse, isEphemeral: ephemeral,
            servers: try server.map { try HostAndPort(argument: $0).description })
    }

    func run() async throws {
        let answer = try await global.document(for: .join(order()))
        format.print(report: answer.indentedText + "\n") {
            Output.line(answer["token"]?.string ?? "")
            if !singleUse, server.isEmpty, answer["servers"]?.array?.count == 1, ttl.seconds > 86_400 {
                Output.error("warning: the token names only this host, so new hosts will need --server if this host is lost")
            }
            guard Output.isTerminal else { return }
            Output.error(
                "\nThe token \(answer["id"]?.string ?? "") expires at \(answer["expires"]?.string ?? ""). Keep it secret.\n"
                    + "Run `patina init join` on the new host, and paste it.")
        }
    }
}

/// The command `patina join-token list`.
struct JoinTokenList: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "List the join tokens, without their secrets.")

    @OptionGroup var format: FormatOptions
    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws {
        let answer = try await global.document(for: .join(.listTokens))
        let tokens = answer["tokens"]?.array ?? []
        guard !format.isChosen else { return format.print(Listing(records: tokens), json: answer.indentedText + "\n") {} }
        var table = TextTable(columns: [("id", .left), ("state", .left), ("expires", .left), ("created by", .left), ("options", .left)])
        for token in tokens {
            let options = ["single_use", "ephemeral"].filter { token[$0] == .boolean(true) }.map { $0.replacing("_", with: "-") }
            table.add(
                ["id", "state", "expires", "created_by"].map { VisibleText.escaped(token[$0]?.string ?? "") } + [
                    options.joined(separator: ", ")
                ])
        }
        for line in table.lines() { Output.line(line) }
    }
}

/// The command `patina join-token revoke`.
struct JoinTokenRevoke: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke", abstract: "Revoke a join token. Hosts that have joined with it remain members.",
        discussion: """
            A signer that is down or cut off accepts the token until it has synced.

            Exit codes: 0 all live members confirmed; 1 some did not (the token is still revoked), the token is unknown, or the agent is \
            unreachable.
            """)

    @Argument(help: ArgumentHelp("The ID from `patina join-token list`, or the token itself.", valueName: "id"))
    var token: String

    @OptionGroup var format: FormatOptions
    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws {
        let id = PastedText.hasToken(token) ? try JoinToken(text: token).id() : token
        let answer = try await global.document(for: .join(.revokeToken(id: id)))
        format.print(report: answer.indentedText + "\n") {
            Output.line("revoked the join token \(answer["id"]?.string ?? "")")
            for (key, words) in [("unconfirmed", "has not confirmed it yet"), ("down", "is down; it learns of it when it returns")] {
                for member in answer[key]?.array ?? [] {
                    Output.line("\(VisibleText.escaped(member["host"]?.string ?? member["address"]?.string ?? "")) \(words)")
                }
            }
        }
        if answer["unconfirmed"]?.array?.isEmpty == false { throw ExitCode(1) }
    }
}
