import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaProtocol

struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init", abstract: "Makes hosts a cluster with certificates: their configuration, folders, user and unit.",
        discussion: """
            Run `patina init cluster` at the first host. For each other one, now or later, run `patina init invite` there, and give what \
            it prints to `patina init join` at the new host.

            As root this writes /etc/patina and /var/lib/patina, and makes the user patina and a unit for systemd where no package has. \
            With --config everything is put beside that file, for the user who calls. Nothing is started, and nothing overwritten: of a \
            configuration whose agent is alone on loopback, as the package's, only [gossip] is changed, and a copy is kept.
            """,
        subcommands: [InitCluster.self, InitInvite.self, InitJoin.self, InitRenew.self])
}

struct InitCluster: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Begins a cluster: makes its authority, and this host its first member.",
        discussion: """
            The authority's key, ca_key.pem beside the configuration, is for the caller alone and needed only for invitations. Whoever \
            has it can join: keep a copy in a safe place, or keep it there only.
            """)

    @Argument(
        help: ArgumentHelp("The IP address at which the other hosts reach this one; its UDP port is 4001 unless given.", valueName: "ip"))
    var address: String

    @OptionGroup var host: HostOptions
    @OptionGroup(title: "Global options") var global: GlobalOptions

    func validate() throws { _ = try Address(ofMember: address) }

    func run() throws {
        let address = try Address(ofMember: address)
        let setup = try host.setup(global, at: address)
        try setup.found(at: address).tell()
        let option = global.namesConfiguration ? " --config \(HostSetup.shellWord(global.configurationPath))" : ""
        Output.error("Invite each other host with\n    patina init invite ITS_ADDRESS\(option)")
        Output.error("That needs \(setup.authorityKeyFile), which no other host does: keep a copy of it in a safe place.")
    }
}

struct InitInvite: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite", abstract: "Prints an invitation for another host, to be given to `patina init join` there.",
        discussion: """
            It has a private key and a certificate for that host, valid for a year, the authority's certificate, and this host's address. \
            Keep it secret: whoever has it can join. The authority's key is not in it; nor are schema files and settings, \
            gossip.cluster_id included. Nothing is written here.
            """)

    @Argument(help: ArgumentHelp("The IP address at which the others reach that host; its UDP port is 4001 unless given.", valueName: "ip"))
    var address: String

    @Option(help: ArgumentHelp("The authority's private key. (default: ca_key.pem beside gossip.tls.ca_file)", valueName: "path"))
    var caKey: String?

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func validate() throws { _ = try Address(ofMember: address) }

    func run() throws {
        guard
            global.namesConfiguration || global.configurationPath == HostSetup.systemConfiguration || Files.exists(global.configurationPath)
        else { throw Failure("this host is in no cluster: invitations are made where `patina init cluster` ran") }
        let invitation = try Invitation(for: Address(ofMember: address), by: global.configuration(), authorityKey: caKey)
        Output.line(invitation.text)
        var output = stat()
        if fstat(STDOUT_FILENO, &output) == 0, output.st_mode & S_IFMT == S_IFREG, output.st_mode & S_IROTH != 0 {
            Output.error("warning: the invitation holds a private key, and all users may read its file: run `chmod 600` on that file")
        }
        guard isatty(STDOUT_FILENO) == 1 else { return }
        Output.error("\nRun `patina init join` at \(invitation.address.host), and paste the lines above. They are a secret.")
    }
}

struct InitJoin: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join", abstract: "Makes this host a member, by an invitation that is pasted or piped to standard input.")

    @OptionGroup var host: HostOptions
    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() throws {
        let invitation = try Invitation.fromInput()
        try host.setup(global, at: invitation.address).join(by: invitation).tell()
    }
}

struct InitRenew: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "renew", abstract: "Replaces the certificate and key of this member with those of a new invitation on standard input.",
        discussion: """
            Certificates end after a year; the log and /v1/status warn 14 days before. The invitation must be for this host's address, \
            and of its authority. An agent that runs takes the files within 30 seconds. The files keep their links, mode, owner and \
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

/// How a host is set up.
struct HostOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Who runs the agent; made when missing. (default: who owns the database's folder, else patina; with --config the caller)",
            valueName: "name"))
    var user: String?

    @Option(help: ArgumentHelp("The address to listen on, where the one that others reach is translated to it.", valueName: "ip"))
    var listen: String?

    func validate() throws { _ = try listen.map { try Address($0, usualPort: HostSetup.usualPort) } }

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
        setup.listen = try listen.map { try Address($0, usualPort: address.port) }
        switch global.apiAddr {
        case .address(let api): setup.api = api
        case .secure, .unix: throw Failure("--api-addr is ip:port here; HTTPS and a Unix socket are keys of the configuration", code: 2)
        case nil: break
        }
        return setup
    }
}

extension HostSetup.Outcome {
    fileprivate func tell() {
        for note in notes { Output.error(note) }
        Output.error("\nStart the agent with\n    \(start)")
    }
}

extension Invitation {
    fileprivate static func fromInput() throws -> Invitation {
        if isatty(STDIN_FILENO) == 1 { Output.error("Paste what `patina init invite` has printed, and press Enter.") }
        return try Invitation(reading: STDIN_FILENO)
    }
}

extension Address {
    /// An argument: an IP address, with a port or without.
    fileprivate init(_ text: String, usualPort port: UInt16) throws {
        guard let address = Address(text) ?? Address("\(text):\(port)") ?? Address("[\(text)]:\(port)"), address.port != 0 else {
            throw ValidationError("'\(text)' is no IP address, such as 10.0.0.1, 10.0.0.1:4001 or 2001:db8::1.")
        }
        self = address
    }

    fileprivate init(ofMember text: String) throws {
        try self.init(text, usualPort: HostSetup.usualPort)
        // Multicast and broadcast.
        var isOfMany = high >> 56 == 0xFF
        if let number = ipv4 { isOfMany = number >> 28 == 0xE || number == UInt32.max }
        guard isUnspecified || isOfMany else { return }
        throw ValidationError("Nobody reaches a host at '\(text)': name one of its addresses, such as 10.0.0.1.")
    }
}
