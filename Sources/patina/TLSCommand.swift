import PatinaAgent
import PatinaCommandLine
import PatinaIO

struct TLS: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tls", abstract: "Makes the certificates that agents know each other by.",
        discussion: """
            One authority for the cluster, then for each host a server certificate and a client certificate that it signs; who has \
            one of these may join. Programs that call the HTTP API get one that opens nothing else (api-client). All files are PEM \
            and are written to the working directory, or to --out; private keys are readable by their owner only. `patina init` sets \
            up whole hosts, their certificates included.

            Called as corrosion, these commands do as Corrosion's: they replace files that exist, and new keys are readable by everybody \
            whom the umask allows.
            """,
        subcommands: [TLSAuthority.self, TLSServer.self, TLSClient.self, TLSProgram.self])
}

struct TLSAuthority: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ca", abstract: "The authority that signs the certificates of a cluster.", subcommands: [TLSAuthorityGenerate.self])
}

struct TLSAuthorityGenerate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "generate", abstract: "Writes ca_cert.pem and ca_key.pem: a new authority, valid for five years.",
        discussion: "Keep ca_key.pem off the hosts of the cluster: whoever has it can join.")

    @OptionGroup var files: CertificateFileOptions

    func run() throws {
        let (certificate, key) = try files.generate(.authority, Certificates.authorityCertificateFile, Certificates.authorityKeyFile)
        let place = certificate.hasPrefix("/") ? "" : "\(Environment.workingDirectory)/"
        CommandLog.tls.say(
            "Wrote CA cert to \(place)\(certificate)", "Wrote CA key to \(place)\(key)", otherwise: "wrote \(certificate) and \(key)")
    }
}

struct TLSServer: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "server", abstract: "Certificates that agents show to those who call them.", subcommands: [TLSServerGenerate.self])
}

struct TLSServerGenerate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "generate", abstract: "Writes server_cert.pem and server_key.pem: the server's side of one agent, valid for a year.",
        discussion: """
            Name the address that other agents reach this one at; they refuse a certificate that is made for another. For HTTPS add the \
            other addresses and the DNS names by which programs call it.
            """)

    @Argument(help: ArgumentHelp("The IP address of the agent.", valueName: "ip"))
    var address: String

    @OptionGroup(isInUsage: false) var further: FurtherNames
    @OptionGroup var authority: AuthorityOptions
    @OptionGroup var files: CertificateFileOptions

    private var hosts: [String] { [address] + further.names }

    func validate() throws {
        // One word alone is more likely a mistake than the only name of a server.
        let isMeant = hosts.contains { $0.contains(".") || $0.contains(":") || $0 == "localhost" }
        guard isMeant, (try? Certificates.check(hosts: [address])) != nil else {
            throw ValidationError("'\(address)' is no IP address, such as 10.0.0.1 or 2001:db8::1.")
        }
        do throws(CertificateError) { try Certificates.check(hosts: hosts) } catch { throw ValidationError("\(error).") }
    }

    func run() throws {
        let signer = try authority.pair(of: "server", arguments: " <IP>")
        let (certificate, key) = try files.generate(
            .server(hosts: hosts, by: signer), Certificates.serverCertificateFile, Certificates.serverKeyFile)
        CommandLog.tls.say(
            "Wrote server certificate to \(certificate)", "Wrote server key to \(key)",
            otherwise: "wrote \(certificate) and \(key) for \(hosts.joined(separator: ", "))")
    }
}

struct FurtherNames: ParsableArguments {
    @Argument(help: ArgumentHelp("Behind it, any further IP addresses and DNS names that the certificate is for.", valueName: "name"))
    var names: [String] = []
}

struct TLSClient: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "client", abstract: "Certificates that agents show to those whom they call.", subcommands: [TLSClientGenerate.self])
}

struct TLSClientGenerate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "generate", abstract: "Writes client_cert.pem and client_key.pem: the client's side of one agent, valid for a year.")

    @OptionGroup var authority: AuthorityOptions
    @OptionGroup var files: CertificateFileOptions

    func run() throws {
        let (certificate, key) = try files.generate(
            .client(by: authority.pair(of: "client")), Certificates.clientCertificateFile, Certificates.clientKeyFile)
        // Corrosion names a file here that it does not write.
        CommandLog.tls.say(
            "Wrote client certificate to \(files.out == nil ? "./client-cert.pem" : certificate)", "Wrote client key to \(key)",
            otherwise: "wrote \(certificate) and \(key)")
    }
}

struct TLSProgram: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "api-client", abstract: "Certificates that programs show to the HTTP API (verify_client under [api.tls]).",
        subcommands: [TLSProgramGenerate.self])
}

struct TLSProgramGenerate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "generate",
        abstract: "Writes api_client_cert.pem and api_client_key.pem: for a program that calls the HTTP API, valid for a year.",
        discussion: "Agents do not take who shows it for one of them, unlike those who show what `patina tls client generate` makes.")

    @OptionGroup var authority: AuthorityOptions
    @OptionGroup var files: CertificateFileOptions

    func run() throws {
        // Corrosion has no such command, so no script expects its habits.
        let (certificate, key) = try files.generate(
            .program(by: authority.pair), Certificates.programCertificateFile, Certificates.programKeyFile, dialect: .patina)
        Output.error("wrote \(certificate) and \(key)")
    }
}

/// Where the authority is that signs.
struct AuthorityOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The authority's private key." + usually(Certificates.authorityKeyFile), valueName: "path"))
    var caKey: String?

    @Option(help: ArgumentHelp("The authority's certificate." + usually(Certificates.authorityCertificateFile), valueName: "path"))
    var caCert: String?

    var pair: AgentConfiguration.KeyPair {
        .init(certificate: caCert ?? Certificates.authorityCertificateFile, key: caKey ?? Certificates.authorityKeyFile)
    }

    /// For a command that Corrosion has as well, where both options must be given.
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

struct FolderOption: ParsableArguments {
    @Option(help: ArgumentHelp("The folder to write into, in place of the working one; made when it is missing.", valueName: "folder"))
    var out: String?

    func validate() throws {
        if out == "" { throw ValidationError("--out is empty: name a folder, or leave it out for the working directory.") }
    }
}

/// Where a certificate and its key go.
struct CertificateFileOptions: ParsableArguments {
    @OptionGroup(isInUsage: false) var place: FolderOption

    @Flag(help: "Replace files that exist. Without it they are left alone, and the command fails.")
    var force = false

    var out: String? { place.out }

    /// Makes both under these names, and returns their paths.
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
