import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaTrust

/// The command group `patina ca`.
struct ClusterCACommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ca", abstract: "Manage the signers that renew certificates, and rotate the cluster's CA.",
        discussion: "These commands use the admin socket and the root key, so run them as root on an agent's host. See "
            + "docs/guides/certificates.md.",
        subcommands: [CAStatus.self, CAAddSigner.self, CARemoveSigner.self, CARotate.self, CAInstall.self])
}

/// The command `patina ca status`.
struct CAStatus: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Show the roots, the signers, this host's certificates and the progress of a rotation.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        let status = try await global.withCA { try await $0.status() }
        format.print(report: status.indentedText + "\n") {
            for root in status.list("roots") { Output.line("root \(root.keyText("key")), expires \(root.dateText("expires"))") }
            for signer in status.list("signers") {
                let place = "\(signer.field("host")) (\(signer.field("address")), \(signer.field("state")))"
                Output.line("signer \(place), key \(signer.field("key")), root \(signer.keyText("root"))")
            }
            Output.line(
                status.list("signers").isEmpty
                    ? "there is no signer, so certificates are not renewed: run `patina ca add-signer`" : status.lifetimeText)
            for certificate in status.list("certificates") {
                let renewal = certificate["renews"] == .null ? "not renewed automatically" : "renews \(certificate.dateText("renews"))"
                Output.line("\(certificate.field("setting")): \(certificate.field("file"))")
                Output.line("    root \(certificate.keyText("root")), expires \(certificate.dateText("expires")), \(renewal)")
            }
            for host in status.list("absent") {
                let actor = host["actor"] == .null ? "not started yet" : host.keyText("actor")
                Output.line("absent host \(host.field("host")) (\(actor)), admitted until \(host.dateText("expires"))")
            }
            let unlisted = Int(status["absent_count"]?.integer ?? 0) - status.list("absent").count
            if unlisted > 0 { Output.line("absent hosts that are not listed: \(unlisted)") }
            if let rotation = status["rotation"], !rotation.isNull {
                Output.line("a rotation to the root \(rotation.keyText("root")) is under way, started on \(rotation.field("host"))")
                for host in rotation.list("waiting") { Output.line("    waiting for \(host.field("host")) (\(host.field("reason")))") }
            }
            for problem in status.list("problems") { Output.line("problem: \(problem.string ?? "")") }
            if let advice = status["outdated_files"]?.string { Output.line("warning: \(advice)") }
        }
        Output.flush()
    }
}

/// The command `patina ca add-signer`.
struct CAAddSigner: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add-signer", abstract: "Make a host a signer, which renews certificates and admits hosts with a join token.",
        discussion: """
            Run it where the root key is. The host makes the key of its intermediate CA itself, and no private key travels. For a host \
            that is a signer already, the command only changes the lifetime.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions
    @OptionGroup var root: RootKeyOption

    @Option(
        help: ArgumentHelp(
            "The lifetime of host certificates in the whole cluster, from 10s to 365d. (default: unchanged, at first 90d)",
            valueName: "duration"))
    var lifetime: CertificateLifetime?

    @Argument(help: ArgumentHelp("The name, address or actor ID of a live member. (default: this host)", valueName: "host"))
    var host: String?

    func run() async throws {
        let signer = try await global.withCA { try await $0.addSigner(host, keyFile: root.file(global), lifetime: lifetime) }
        format.print(report: signer.indentedText + "\n") {
            Output.line("\(signer.field("host")) is a signer until \(signer.dateText("expires")); \(signer.lifetimeText)")
            signer.printUninformedHosts()
        }
        Output.flush()
    }
}

/// The command `patina ca remove-signer`.
struct CARemoveSigner: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove-signer", abstract: "Revoke a signer's intermediate CA. The host stays a member.",
        discussion: "The known members keep their connections, and renew their certificates at another signer at once.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    @Flag(help: "Also remove the last signer, or one whose certificates a host that is down may need.")
    var force = false

    @Argument(help: ArgumentHelp("The name, address or key of a signer.", valueName: "host"))
    var host: String

    func run() async throws {
        let answer = try await global.withCA { try await $0.removeSigner(host, isForced: force) }
        format.print(report: answer.indentedText + "\n") {
            Output.line("\(answer.field("host")) is no longer a signer")
            answer.printUninformedHosts()
        }
        Output.flush()
    }
}

/// The command `patina ca rotate`.
struct CARotate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate", abstract: "Replace the cluster's root CA without an outage.",
        discussion: """
            Run it where the root key is, or on a signer if that key is lost. The new root key replaces the old one's file. The command \
            names the hosts that it waits for. If it is interrupted, run it again on the same host to resume.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions
    @OptionGroup var root: RootKeyOption

    @Flag(help: "Stop when all hosts trust the new root, and print it for the clients of the HTTP API.")
    var prepare = false

    @Flag(help: "Take over from an unfinished rotation whose host or new key is lost, or trust a clock that has jumped.")
    var force = false

    @Flag(help: "Make the hosts that miss the rotation join again. Use it if a root's or a signer's key was stolen.")
    var lockOutAbsent = false

    @Option(help: ArgumentHelp("How long each step waits for hosts.", valueName: "duration"))
    var timeout = DurationArgument(seconds: 600)

    func validate() throws {
        try timeout.check("--timeout", in: 0...86_400)
    }

    func run() async throws {
        let answer = try await global.withCA { client in
            var rotation = CARotation(client, try global.configuration(), keyFile: try root.file(global))
            (rotation.isForced, rotation.onlyPrepares, rotation.timeout) = (force, prepare, .seconds(timeout.seconds))
            rotation.locksOutAbsent = lockOutAbsent
            rotation.report = { Output.error($0) }
            return try await rotation.run()
        }
        format.print(report: answer.indentedText + "\n") {
            guard answer["complete"] == .boolean(true) else {
                Output.error("all hosts trust this root; run `patina ca rotate` to continue")
                return Output.bytes(Array((answer["certificate"]?.string ?? "").utf8))
            }
            for file in answer.list("written") { Output.line("wrote \(file.string ?? "")") }
            Output.line("the cluster now uses the root \(answer.keyText("root")). Keep a backup of \(answer.field("key_file"))")
            Output.line("run `patina ca install` on the other hosts, so that their configured files have the new root too")
        }
        Output.flush()
    }
}

/// The command `patina ca install`.
struct CAInstall: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "install", abstract: "Copy this host's current roots and certificates to the files that its configuration names.",
        discussion: """
            The agent keeps them in its state directory and does not need this. Run it after a rotation if other programs read those \
            files, and before a rollback to an older release.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        let result: (written: [String], skipped: [String])
        do { result = try CertificateInstallation(global.configuration()).run() } catch { throw error as? Failure ?? Failure("\(error)") }
        format.print(report: [
            ("written", .array(result.written.map { .string($0) })), ("skipped", .array(result.skipped.map { .string($0) })),
        ]) {
            for file in result.written { Output.line("wrote \(file)") }
            if result.written.isEmpty, result.skipped.isEmpty { Output.line("the configured files are up to date") }
        }
        Output.flush()
        guard result.skipped.isEmpty else { throw Failure("not updated: \(result.skipped.joined(separator: "; "))") }
    }
}

/// The option that names the root key.
struct RootKeyOption: ParsableArguments {
    @Option(help: ArgumentHelp("The root CA's key. (default: ca_key.pem next to gossip.tls.ca_file)", valueName: "file"))
    var caKey: String?

    fileprivate func file(_ global: GlobalOptions) throws -> String { try caKey ?? CAClient.usualKeyFile(global.configuration()) }
}

extension CertificateLifetime: ExpressibleByArgument {
    package init?(argument: String) { self.init(argument) }
    package static var expectation: String? { form }
}

extension GlobalOptions {
    fileprivate func withCA(_ body: (CAClient) async throws -> JSONValue) async throws -> JSONValue {
        let client = CAClient(socket: try adminSocket())
        do { return try await body(client) } catch { throw error as? Failure ?? Failure("\(error)") }
    }
}

extension JSONValue {
    fileprivate func list(_ key: String) -> [JSONValue] { self[key]?.array ?? [] }
    fileprivate func field(_ key: String) -> String { VisibleText.escaped(self[key]?.string ?? "") }
    fileprivate func keyText(_ key: String) -> String { self[key]?.string.map { String($0.prefix(8)) } ?? "unknown" }

    fileprivate func dateText(_ key: String) -> String {
        var (time, parts, text) = (time_t(self[key]?.integer ?? 0), tm(), [UInt8](repeating: 0, count: 40))
        gmtime_r(&time, &parts)
        let length = strftime(&text, text.count, "%Y-%m-%d %H:%M:%S UTC", &parts)
        return String(decoding: text[..<length], as: UTF8.self)
    }

    fileprivate var lifetimeText: String {
        let lifetime = CertificateLifetime(seconds: Int(self["lifetime_secs"]?.integer ?? 0)) ?? .usual
        return "host certificates are valid for \(lifetime.text), and are renewed after half of that"
    }

    fileprivate func printUninformedHosts() {
        for host in list("unconfirmed") + list("down") {
            Output.line("\(host.field(host["host"] == .null ? "address" : "host")) has not confirmed this; it learns of it when it syncs")
        }
    }
}
