import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaProtocol

/// The command group `patina init`.
struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init", abstract: "Set up a host: configuration, certificates, user and systemd unit.",
        discussion: """
            Run `patina init cluster` on the first host. To add a host, run `patina init invite` on the first host, and pass its output \
            to `patina init join` on the new one.

            As root, these commands write /etc/patina and /var/lib/patina, and create the user patina and a systemd unit unless a package \
            has done so. With --config, they put everything next to that file, for the current user. They start nothing and overwrite \
            nothing, with one exception: in a loopback-only configuration, such as the package's default, they replace [gossip] and keep \
            a copy of the file.
            """,
        subcommands: [InitCluster.self, InitInvite.self, InitJoin.self, InitRenew.self])
}

/// The command `patina init cluster`.
struct InitCluster: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Create a cluster: generate its CA and set up this host as the first member.",
        discussion: """
            The CA's private key, ca_key.pem next to the configuration, is readable only by you and is needed only to create invitations. \
            Anyone who has it can join the cluster. Back it up to a safe place, or move it there.
            """)

    @Argument(
        help: ArgumentHelp(
            "The IP address at which other hosts reach this one, with an optional UDP port (default: 4001).", valueName: "ip"))
    var address: String

    @OptionGroup var host: HostOptions
    @OptionGroup(title: "Global options") var global: GlobalOptions

    func validate() throws { _ = try Address(ofMember: address) }

    func run() throws {
        let address = try Address(ofMember: address)
        let setup = try host.setup(global, at: address)
        try setup.found(at: address).printResult()
        let option = global.namesConfiguration ? " --config \(HostSetup.shellWord(global.configurationPath))" : ""
        Output.error("Invite each other host with\n    patina init invite ITS_ADDRESS\(option)")
        Output.error("Invitations need \(setup.caKeyFile). Other hosts do not need this key; keep a copy in a safe place.")
    }
}

/// The command `patina init invite`.
struct InitInvite: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite", abstract: "Print an invitation for a new host, to pass to `patina init join` there.",
        discussion: """
            The invitation contains a private key and a one-year certificate for the new host, the CA certificate, and this host's \
            address. Keep it secret, because anyone who has it can join. It does not contain the CA's key, schema files, or settings such \
            as gossip.cluster_id. The command writes no files.
            """)

    @Argument(
        help: ArgumentHelp(
            "The IP address at which other hosts reach the new one, with an optional UDP port (default: 4001).", valueName: "ip"))
    var address: String

    @Option(help: ArgumentHelp("The CA's private key. (default: ca_key.pem next to gossip.tls.ca_file)", valueName: "path"))
    var caKey: String?

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func validate() throws { _ = try Address(ofMember: address) }

    func run() throws {
        guard global.namesConfiguration || !global.lacksConfiguration else {
            throw Failure("this host is not in a cluster: create invitations on the host where `patina init cluster` ran")
        }
        let invitation = try Invitation(for: Address(ofMember: address), by: global.configuration(), caKey: caKey)
        Output.line(invitation.text)
        var output = stat()
        if fstat(STDOUT_FILENO, &output) == 0, output.st_mode & S_IFMT == S_IFREG, output.st_mode & S_IROTH != 0 {
            Output.error("warning: the invitation contains a private key, and all users can read its file: run `chmod 600` on that file")
        }
        guard isatty(STDOUT_FILENO) == 1 else { return }
        Output.error("\nRun `patina init join` on \(invitation.address.host), and paste the lines above. Keep them secret.")
    }
}

/// The command `patina init join`.
struct InitJoin: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join", abstract: "Join a cluster with an invitation from standard input.")

    @OptionGroup var host: HostOptions
    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() throws {
        let invitation = try Invitation.fromInput()
        try host.setup(global, at: invitation.address).join(by: invitation).printResult()
    }
}

/// The command `patina init renew`.
struct InitRenew: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "renew", abstract: "Renew this host's certificate and key with a new invitation from standard input.",
        discussion: """
            Certificates expire after a year; the log and /v1/status warn 14 days earlier. The invitation must be for this host's address \
            and from the same CA. A running agent loads the new files within 30 seconds. The files keep their links, mode, owner and \
            encoding, and an interrupted renewal leaves a working pair.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() throws {
        let invitation = try Invitation.fromInput()
        for pair in try HostSetup.renew(global.configuration(), by: invitation) {
            Output.error("wrote \(pair.certificate)" + (pair.key == pair.certificate ? "" : " and \(pair.key)"))
        }
    }
}

/// The options that `init cluster` and `init join` share.
struct HostOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The user that runs the agent, created if missing. (default: the owner of the database folder, or patina; with --config, you)",
            valueName: "name"))
    var user: String?

    @Option(help: ArgumentHelp("The address to listen on, if the host is behind NAT.", valueName: "ip"))
    var listen: String?

    func validate() throws { _ = try listen.map { try Address($0, defaultPort: HostSetup.defaultPort) } }

    func setup(_ global: GlobalOptions, at address: Address) throws -> HostSetup {
        let files: [(option: String, path: String?)] = [
            ("--config", global.configurationPath), ("--db-path", global.dbPath), ("--admin-path", global.adminPath),
        ]
        for (option, path) in files {
            guard let path, path.isEmpty || path.hasSuffix("/") || Files.isDirectory(path) else { continue }
            throw Failure("\(option) '\(path)' is a folder: name a file in it", code: 2)
        }
        let isChosen = global.namesConfiguration || Files.exists(global.configurationPath)
        var setup = HostSetup(configurationFile: isChosen ? global.configurationPath : HostSetup.systemConfiguration)
        (setup.user, setup.database, setup.adminSocket) = (user, global.dbPath, global.adminPath)
        setup.listen = try listen.map { try Address($0, defaultPort: address.port) }
        switch global.apiAddr {
        case .address(let api): setup.api = api
        case .secure, .unix:
            throw Failure("--api-addr must be ip:port here; set up HTTPS or a Unix socket in the configuration file", code: 2)
        case nil: break
        }
        return setup
    }
}

extension HostSetup.Outcome {
    fileprivate func printResult() {
        for note in notes { Output.error(note) }
        Output.error("\nStart the agent with\n    \(start)")
    }
}

extension Invitation {
    fileprivate static func fromInput() throws -> Invitation {
        if isatty(STDIN_FILENO) == 1 { Output.error("Paste the output of `patina init invite`, and press Enter.") }
        return try Invitation(reading: STDIN_FILENO)
    }
}

extension Address {
    /// Parses an IP address with an optional port.
    fileprivate init(_ text: String, defaultPort port: UInt16) throws {
        guard let address = Address(text) ?? Address("\(text):\(port)") ?? Address("[\(text)]:\(port)"), address.port != 0 else {
            throw ValidationError("'\(text)' is not an IP address, such as 10.0.0.1, 10.0.0.1:4001 or 2001:db8::1.")
        }
        self = address
    }

    fileprivate init(ofMember text: String) throws {
        try self.init(text, defaultPort: HostSetup.defaultPort)
        // Multicast and broadcast.
        var isOfMany = high >> 56 == 0xFF
        if let number = ipv4 { isOfMany = number >> 28 == 0xE || number == UInt32.max }
        guard isUnspecified || isOfMany else { return }
        throw ValidationError("Other hosts cannot connect to '\(text)': use a unicast address of the host, such as 10.0.0.1.")
    }
}
