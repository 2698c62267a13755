import PatinaAgent
import PatinaCommandLine
import PatinaIO

/// The command group `patina tls`.
struct TLS: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tls", abstract: "Generate a CA and certificates for mutual TLS.",
        discussion: """
            A cluster needs one CA, and a server certificate and a client certificate for each host. Anyone who has a host's certificate \
            and key can join the cluster. Applications that call the HTTP API get an api-client certificate, which is not valid for \
            gossip. The commands write PEM files to the working directory or to --out; private keys are readable only by their owner. \
            `patina init` generates the certificates for you.

            When called as corrosion, these commands behave like Corrosion's: they overwrite existing files, and the umask decides who \
            can read new keys.
            """,
        subcommands: [CACommand.self, TLSServer.self, TLSClient.self, TLSProgram.self])
}

/// The command group `patina tls ca`.
struct CACommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ca", abstract: "Generate the cluster's certificate authority (CA).", subcommands: [CAGenerateCommand.self])
}

/// The command `patina tls ca generate`.
struct CAGenerateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "generate", abstract: "Write ca_cert.pem and ca_key.pem for a new CA, valid for five years.",
        discussion: "Do not keep ca_key.pem on the cluster's hosts: anyone who has it can join.")

    @OptionGroup var files: CertificateFileOptions

    func run() throws {
        let (certificate, key) = try files.generate(.ca, Certificates.caCertificateFile, Certificates.caKeyFile)
        let place = certificate.hasPrefix("/") ? "" : "\(Environment.workingDirectory)/"
        CommandLog.tls.report(
            "Wrote CA cert to \(place)\(certificate)", "Wrote CA key to \(place)\(key)", otherwise: "wrote \(certificate) and \(key)")
    }
}

/// The command group `patina tls server`.
struct TLSServer: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "server", abstract: "Generate server certificates for gossip mTLS and HTTPS.", subcommands: [TLSServerGenerate.self])
}

/// The command `patina tls server generate`.
struct TLSServerGenerate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "generate", abstract: "Write server_cert.pem and server_key.pem for one agent, valid for a year.",
        discussion: """
            Pass the address at which other agents reach this one; they reject a certificate for any other address. For HTTPS, add the \
            addresses and DNS names that clients use.
            """)

    @Argument(help: ArgumentHelp("The IP address of the agent.", valueName: "ip"))
    var address: String

    @OptionGroup(isInUsage: false) var further: FurtherNames
    @OptionGroup var ca: CAOptions
    @OptionGroup var files: CertificateFileOptions

    private var hosts: [String] { [address] + further.names }

    func validate() throws {
        // A single word is more likely a typing error than a server's only name.
        let isMeant = hosts.contains { $0.contains(".") || $0.contains(":") || $0 == "localhost" }
        guard isMeant, (try? Certificates.check(hosts: [address])) != nil else {
            throw ValidationError("'\(address)' is not an IP address, such as 10.0.0.1 or 2001:db8::1.")
        }
        do throws(CertificateError) { try Certificates.check(hosts: hosts) } catch { throw ValidationError("\(error).") }
    }

    func run() throws {
        let signer = try ca.pair(of: "server", arguments: " <IP>")
        let (certificate, key) = try files.generate(
            .server(hosts: hosts, by: signer), Certificates.serverCertificateFile, Certificates.serverKeyFile)
        CommandLog.tls.report(
            "Wrote server certificate to \(certificate)", "Wrote server key to \(key)",
            otherwise: "wrote \(certificate) and \(key) for \(hosts.joined(separator: ", "))")
    }
}

/// The arguments that add names to a certificate.
struct FurtherNames: ParsableArguments {
    @Argument(help: ArgumentHelp("Additional IP addresses and DNS names for the certificate.", valueName: "name"))
    var names: [String] = []
}

/// The command group `patina tls client`.
struct TLSClient: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "client", abstract: "Generate client certificates for gossip mTLS.", subcommands: [TLSClientGenerate.self])
}

/// The command `patina tls client generate`.
struct TLSClientGenerate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "generate", abstract: "Write client_cert.pem and client_key.pem for one agent, valid for a year.")

    @OptionGroup var ca: CAOptions
    @OptionGroup var files: CertificateFileOptions

    func run() throws {
        let (certificate, key) = try files.generate(
            .client(by: ca.pair(of: "client")), Certificates.clientCertificateFile, Certificates.clientKeyFile)
        // Corrosion prints a file name here that differs from the file it writes.
        CommandLog.tls.report(
            "Wrote client certificate to \(files.out == nil ? "./client-cert.pem" : certificate)", "Wrote client key to \(key)",
            otherwise: "wrote \(certificate) and \(key)")
    }
}

/// The command group `patina tls api-client`.
struct TLSProgram: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "api-client", abstract: "Generate client certificates for the HTTP API (api.tls.verify_client).",
        subcommands: [TLSProgramGenerate.self])
}

/// The command `patina tls api-client generate`.
struct TLSProgramGenerate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "generate",
        abstract: "Write api_client_cert.pem and api_client_key.pem for an application, valid for a year.",
        discussion: "Unlike a certificate from `patina tls client generate`, this one cannot be used to join the cluster.")

    @OptionGroup var ca: CAOptions
    @OptionGroup var files: CertificateFileOptions

    func run() throws {
        // Corrosion has no such command, so no script depends on its behaviour here.
        let (certificate, key) = try files.generate(
            .program(by: ca.pair), Certificates.programCertificateFile, Certificates.programKeyFile, dialect: .patina)
        Output.error("wrote \(certificate) and \(key)")
    }
}

/// The options that locate the signing CA's certificate and key.
struct CAOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The CA's private key." + usually(Certificates.caKeyFile), valueName: "path"))
    var caKey: String?

    @Option(help: ArgumentHelp("The CA's certificate." + usually(Certificates.caCertificateFile), valueName: "path"))
    var caCert: String?

    var pair: AgentConfiguration.KeyPair {
        .init(certificate: caCert ?? Certificates.caCertificateFile, key: caKey ?? Certificates.caKeyFile)
    }

    /// For commands that Corrosion also has: when called as `corrosion`, both options are required.
    func pair(of command: String, arguments: String = "") throws -> AgentConfiguration.KeyPair {
        let options = [(caKey, "--ca-key <CA_KEY>"), (caCert, "--ca-cert <CA_CERT>")]
        let missing = options.filter { $0.0 == nil }.map { "  \($0.1)\n" }
        guard Dialect.current == .corrosion, !missing.isEmpty else { return pair }
        Output.error(
            """
            error: the following required arguments were not provided:
            \(missing.joined())
            Usage: corrosion tls \(command) generate \(options.map(\.1).joined(separator: " "))\(arguments)

            For more information, try '--help'.
            """)
        throw ExitCode(2)
    }

    private static func usually(_ file: String) -> String { Dialect.current == .patina ? " (default: \(file))" : "" }
}

/// The `--out` option of the commands that write certificates.
struct FolderOption: ParsableArguments {
    @Option(help: ArgumentHelp("The output folder, created if missing. (default: the working directory)", valueName: "folder"))
    var out: String?

    func validate() throws {
        if out == "" { throw ValidationError("--out is empty: name a folder, or leave it out for the working directory.") }
    }
}

/// The options that decide where a new certificate and its key are written.
struct CertificateFileOptions: ParsableArguments {
    @OptionGroup(isInUsage: false) var place: FolderOption

    @Flag(help: "Overwrite existing files instead of failing.")
    var force = false

    var out: String? { place.out }

    /// Generates a certificate and a key with these file names, and returns their paths.
    func generate(
        _ holder: Certificates.Holder, _ certificate: String, _ key: String, dialect: Dialect = .current
    ) throws -> (certificate: String, key: String) {
        let folder = out.map { $0.hasSuffix("/") ? $0 : $0 + "/" } ?? ""
        let paths = AgentConfiguration.KeyPair(certificate: folder + certificate, key: folder + key)
        do throws(CertificateError) {
            try Certificates.generate(holder, as: paths, force: force, dialect: dialect)
        } catch {
            guard dialect == .corrosion, case .malformed(_, Certificates.noKeyReason) = error else { throw Failure("\(error)") }
            Output.error("Could not parse key pair")
            throw ExitCode(1)
        }
        return (paths.certificate, paths.key)
    }
}
