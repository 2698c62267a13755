import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaRuntime

/// The command `patina cluster remove`.
struct ClusterRemove: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove a host from the cluster, and revoke its certificate.",
        discussion: """
            Run this on any host. It takes effect on all hosts, including those that are offline now or join later, and cannot be undone. \
            The host disappears from the status, the alerts and the service catalog. The rows that it wrote to your tables remain. It can \
            join again only as a new host, with an empty database and a new key.

            A key that another member also uses is not revoked. See docs/guides/hosts.md.

            Exit codes: 0 the host is removed, or was already; 1 some live members did not confirm (the host is still removed), the \
            removal was refused, or the agent is unreachable.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The host's name, gossip address or actor ID.", valueName: "name"))
    var name: String

    @Flag(help: "Remove the host even if it is alive or the last signer. Writes that it has not sent yet are lost.")
    var force = false

    @Option(name: .customLong("cert"), help: ArgumentHelp("Also revoke the key of this certificate. Repeatable.", valueName: "file"))
    var certificates: [String] = []

    @OptionGroup(title: "Confirmation options") var options: TableSwitchOptions

    func validate() throws {
        guard !name.isEmpty else { throw ValidationError("The host's name must not be empty.") }
        guard certificates.count <= HostRemovalRequest.keyLimit else {
            throw ValidationError("--cert can be given at most \(HostRemovalRequest.keyLimit) times.")
        }
    }

    func run() async throws {
        let request = HostRemovalRequest(name: name, isForced: force, keys: try certificates.map(Self.key), wait: options.wait.seconds)
        let answer = try await global.document(for: .host(.remove(request)))
        options.format.print(report: answer.indentedText + "\n") {
            for line in outcome(answer) + Self.revocation(answer) + Self.losses(answer) + stragglers(answer) {
                Output.line(VisibleText.escaped(line))
            }
        }
        Output.flush()
        if answer["unconfirmed"]?.array?.isEmpty == false { throw ExitCode(1) }
    }

    private static func key(inFile path: String) throws -> PublicKeyID {
        let bytes: [UInt8]
        do throws(SystemError) { bytes = try Files.read(path, limit: 1 << 20) } catch {
            throw Failure("cannot read \(path): \(error.reason)")
        }
        guard let chain = CertificateChain(pem: bytes) ?? CertificateChain(der: [bytes]) else {
            throw Failure("\(path) is not a certificate: pass the host's certificate in PEM or DER format")
        }
        return chain.key
    }

    private func outcome(_ answer: JSONValue) -> [String] {
        guard let actor = answer["actor"]?.string else { return ["No host is known as '\(name)', so only the given keys are affected."] }
        let address = answer["address"]?.string.map { "\($0), " } ?? ""
        let host = "\(answer["host"]?.string ?? "the host") (\(address)actor \(actor))"
        return [answer["already_removed"] == .boolean(true) ? "Already removed: \(host)." : "Removed \(host)."]
    }

    private static func revocation(_ answer: JSONValue) -> [String] {
        var lines = (answer["revoked"]?.array ?? []).map { "Revoked the key \($0.string ?? "")." }
        for spared in answer["not_revoked"]?.array ?? [] {
            let users = (spared["used_by"]?.array ?? []).compactMap(\.string).joined(separator: ", ")
            lines.append(
                "The key \(spared["key"]?.string ?? "") was not revoked, because it is shared with \(users). Remove those hosts too, "
                    + "or give each its own certificate and run this command again.")
        }
        if answer["mutual_tls"] != .boolean(true) {
            let fact = lines.isEmpty ? "Nothing was revoked, because gossip does not use mTLS." : "Gossip does not use mTLS."
            lines.append("\(fact) The host can join again with an empty database.")
        } else if lines.isEmpty {
            lines.append(
                "Nothing was revoked, because this host does not know the removed host's key. Its certificate is still valid: run this "
                    + "command again with --cert FILE, or on a host that was connected to it.")
        } else if answer["keys_advertised"] == .boolean(false) {
            lines.append(
                "The host advertised no keys, so only those that its connections showed are known. If it has separate server and client "
                    + "certificates, run this command again with --cert FILE for each.")
        }
        if answer["revoked_signer"] == .boolean(true) {
            lines.append("It was a signer, so its intermediate CA was revoked too. Check `patina ca status`.")
        }
        for actor in (answer["namesakes"]?.array ?? []).compactMap(\.string) {
            lines.append(
                "An absent host with the same name and another key is still admitted. If it is an earlier installation, also run "
                    + "`patina cluster remove \(actor)`.")
        }
        return lines
    }

    private static func losses(_ answer: JSONValue) -> [String] {
        let (lost, missing) = (answer["lost_versions"]?.integer ?? 0, answer["missing_versions"]?.integer ?? 0)
        var lines = lost > 0 ? ["Lost: \(lost) of its transactions, which no member received completely."] : []
        if missing > 0 {
            lines.append("This host lacks \(missing) of its transactions. If no member has them, the log reports them as lost.")
        }
        return lines
    }

    private func stragglers(_ answer: JSONValue) -> [String] {
        var lines: [String] = []
        for (key, words) in [
            ("unconfirmed", "has not confirmed the removal within \(options.wait.seconds) s; it applies it when it receives it."),
            ("down", "is down; it applies the removal when it returns."), ("unable", "runs an older release, which ignores removals."),
        ] {
            for member in answer[key]?.array ?? [] {
                lines.append("\(member["address"]?.string ?? "")\(member["host"]?.string.map { " (\($0))" } ?? "") \(words)")
            }
        }
        let confirmed = Int(answer["confirmed"]?.integer ?? 0)
        return confirmed + lines.count == 0 ? [] : ["Confirmed by \(confirmed) of \(confirmed + lines.count) other members."] + lines
    }
}

/// The command `patina cluster removed`.
struct ClusterRemoved: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "removed", abstract: "List the hosts that were removed from the cluster.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var format: FormatOptions

    func run() async throws {
        let answer = try await global.document(for: .host(.listRemoved))
        let hosts = answer["hosts"]?.array ?? []
        defer { Output.flush() }
        guard !format.isChosen else { return format.print(Listing(records: hosts), json: answer.indentedText + "\n") {} }
        guard !hosts.isEmpty else { return Output.line("No host has been removed.") }
        var list = TextTable(columns: [
            ("host", .left), ("actor", .left), ("removed", .left), ("by", .left), ("revoked keys", .right), ("lost transactions", .right),
        ])
        for host in hosts {
            let texts = ["host", "actor", "removed_at", "by"].map { VisibleText.escaped(host[$0]?.string ?? "") }
            list.add(texts + ["\(host["revoked"]?.array?.count ?? 0)", "\(host["lost_versions"]?.integer ?? 0)"])
        }
        for line in list.lines() { Output.line(line) }
    }
}
