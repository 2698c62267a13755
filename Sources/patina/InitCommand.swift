import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaProtocol
import PatinaTrust

/// The command group `patina init`.
struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init", abstract: "Set up a host: configuration, certificates, user and systemd unit.",
        discussion: """
            Run `patina init cluster` on the first host, and start its agent. To add a host, run `patina join-token create` on any member, \
            and `patina init join --token TOKEN` on the new one. `patina init invite` is the alternative that needs no running agent.

            As root, these commands write /etc/patina and /var/lib/patina, and create the user patina and a systemd unit unless a package \
            has done so. With --config, they put everything next to that file, for the current user. They overwrite nothing, with one \
            exception: in a loopback-only configuration, such as the package's default, they replace [gossip] and keep a copy of the file.
            """,
        subcommands: [InitCluster.self, InitInvite.self, InitJoin.self, InitRenew.self])
}

/// The command `patina init cluster`.
struct InitCluster: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Create a cluster: generate its CA and set up this host as the first member.",
        discussion: """
            The host becomes a signer, which admits new hosts and renews certificates. The CA's private key, ca_key.pem next to the \
            configuration, is readable only by you. It is needed only to add signers and to create invitations, and anyone who has it can \
            join the cluster. Back it up to a safe place, or move it there. The command does not start the agent.
            """)

    @Argument(
        help: ArgumentHelp(
            "The IP address or DNS name at which other hosts reach this one, with an optional UDP port (default: 4001).", valueName: "host")
    )
    var address: String

    @Option(help: ArgumentHelp("The lifetime of host certificates, which are renewed at half of it. (default: 90d)", valueName: "duration"))
    var lifetime: CertificateLifetime?

    @Flag(help: "Replicate the schema, so that SQL on any host changes it everywhere. Joining hosts inherit this.")
    var sharedSchema = false

    @Flag(help: "Like --shared-schema, and accept UNIQUE and foreign keys, as ORMs need. Each host enforces them for its own writes.")
    var localConstraints = false

    @OptionGroup var host: HostOptions
    @OptionGroup(title: "Global options") var global: GlobalOptions

    func validate() throws { _ = try HostAndPort(argument: address) }

    func run() async throws {
        try await host.reportingErrors {
            var setup = try host.setup(global)
            if sharedSchema || localConstraints { setup.settings.append(.sharedSchema) }
            if localConstraints { setup.settings.append(ConfigurationEntry("db.constraints", text: "local")) }
            host.print(try setup.found(at: HostAndPort(argument: address), names: host.name, lifetime: lifetime ?? .usual), setup)
            let option = global.namesConfiguration ? " --config \(HostSetup.shellWord(global.configurationPath))" : ""
            Output.error("Then create a token for the other hosts with\n    patina join-token create\(option)")
            Output.error("Keep a copy of the CA key \(setup.caKeyFile) in a safe place. Other hosts do not need it.")
            // A number without a unit means seconds, but may have been meant as days.
            if let lifetime, lifetime.seconds < 3_600 {
                Output.error(
                    "warning: host certificates are valid for only \(lifetime.seconds) seconds. To change that, start the agent and run\n"
                        + "    patina ca add-signer --lifetime \(CertificateLifetime.usual.text)\(option)")
            }
        }
    }
}

/// The command `patina init invite`.
struct InitInvite: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite", abstract: "Print an invitation for a new host, to pass to `patina init join` there.",
        discussion: """
            The invitation contains a private key and a one-year certificate for the new host, the CA certificate, and this host's \
            address. Keep it secret, because anyone who has it can join. It does not contain the CA's key, schema files, or settings such \
            as gossip.cluster_id, except those of the shared schema. The command writes no files.
            """)

    @Argument(
        help: ArgumentHelp(
            "The IP address or DNS name at which other hosts reach the new one, with an optional UDP port (default: 4001).",
            valueName: "host"))
    var address: String

    @Option(help: ArgumentHelp("A further DNS name or IP address for the certificate. Repeatable.", valueName: "name"))
    var name: [String] = []

    @Option(help: ArgumentHelp("The CA's private key. (default: ca_key.pem next to gossip.tls.ca_file)", valueName: "path"))
    var caKey: String?

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func validate() throws {
        _ = try HostAndPort(argument: address)
        try HostOptions.check(names: name)
    }

    func run() throws {
        guard global.namesConfiguration || !global.lacksConfiguration else {
            throw Failure("this host is not in a cluster: create invitations on the host where `patina init cluster` ran")
        }
        let invitation = try Invitation(for: HostAndPort(argument: address), names: name, by: global.configuration(), caKey: caKey)
        Output.line(invitation.text)
        if let warning = invitation.warning { Output.error("warning: \(warning)") }
        var output = stat()
        if fstat(STDOUT_FILENO, &output) == 0, output.st_mode & S_IFMT == S_IFREG, output.st_mode & S_IROTH != 0 {
            Output.error("warning: the invitation contains a private key, and all users can read its file: run `chmod 600` on that file")
        }
        guard isatty(STDOUT_FILENO) == 1 else { return }
        Output.error("\nRun `patina init join` on \(invitation.address.host), and paste the lines above. Keep them secret.")
    }
}

/// The command `patina init renew`.
struct InitRenew: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "renew", abstract: "Renew this host's certificate and key with a new invitation from standard input.",
        discussion: """
            This is for a cluster without a signer, in which certificates do not renew themselves. The invitation must be for this host's \
            address and other names, and from the same CA. A running agent loads the new files within 30 seconds. The files keep their \
            links, mode, owner and encoding, and an interrupted renewal leaves a working pair.
            """)

    @Flag(help: "Accept a certificate that lacks DNS names or addresses of the old one.")
    var dropNames = false

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() throws {
        if isatty(STDIN_FILENO) == 1 { Output.error("Paste the output of `patina init invite`, and press Enter.") }
        let invitation = try Invitation(reading: STDIN_FILENO)
        for pair in try HostSetup.renew(global.configuration(), by: invitation, dropsNames: dropNames) {
            Output.error("wrote \(pair.certificate)" + (pair.key == pair.certificate ? "" : " and \(pair.key)"))
        }
        if let warning = invitation.warning { Output.error("warning: \(warning)") }
    }
}
