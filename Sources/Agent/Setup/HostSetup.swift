import Glibc
import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTOML
import PatinaTrust

/// Implements `patina init`: it creates the configuration, certificates, directories, user and systemd unit of a cluster member.
///
/// Existing data is never lost, and on failure the new files are removed again.
package struct HostSetup {
    /// The package's configuration file, and the default location for a new one.
    package static let systemConfiguration = "/etc/patina/config.toml"
    package static let defaultPort = HostAndPort.defaultPort
    private static let systemDatabase = "/var/lib/patina/state.db"
    private static let systemUser = "patina"
    static let defaultAPI = Address(ipv4: 0x7F00_0001, port: 8_080)

    /// The file that commands read without `--config`. Corrosion's file wins if it may exist, so that a migrated host keeps working.
    package static var defaultConfiguration: String {
        let corrosions = AgentConfiguration.defaultFile
        guard Dialect.current == .patina, access(corrosions, F_OK) != 0, errno == ENOENT else { return corrosions }
        return systemConfiguration
    }

    /// An absolute path. The certificates and the schema directory go next to it.
    package let configurationFile: String
    /// Overrides for a new configuration; nil for the defaults.
    package var database: String?
    package var api: Address?
    package var adminSocket: String?
    /// The user that runs the agent; if nil, see `account`.
    package var user: String?
    /// The bind address, if the advertised address is not one of the host's own. Port 0 stands for the advertised port.
    package var listen: Address?
    /// Further keys to set, such as the region.
    package var settings: [ConfigurationEntry] = []

    package init(configurationFile: String) { self.configurationFile = Self.absolute(configurationFile) }

    /// What was done, and the next step.
    package struct Outcome {
        /// A sentence each.
        package var notes: [String] = []
        /// The command that starts the agent.
        package var start = ""
        /// The host was a member before, and nothing was changed.
        package var wasMember = false
        /// False if the agent cannot become ready until the operator adds schema files.
        package var hasSchema = true
    }

    /// What a host gets besides its certificate.
    struct Extras {
        /// The CA's private key, on the host that keeps it.
        var caKey: [UInt8]?
        /// The cluster's settings. Those that the host has already are kept.
        var settings: [ConfigurationEntry] = []
        var schema: [JoinGrant.File] = []
        /// Creates files in the state directory of this configuration.
        var writeState: (AgentConfiguration, Account, inout NewFiles) throws -> Void = { _, _, _ in }
    }

    var folder: String { Files.parent(of: configurationFile) ?? "/" }
    private var isSystemWide: Bool { configurationFile == Self.systemConfiguration }
    /// Whether systemd runs the agent.
    package var hasUnit: Bool { isSystemWide && ServiceUnit.isUsed }
    package var caKeyFile: String { "\(folder)/\(Certificates.caKeyFile)" }

    /// Creates a CA, and makes this host the first member and a signer.
    ///
    /// - Parameter names: further names for the certificate.
    package func found(at host: HostAndPort, names: [String], lifetime: CertificateLifetime) throws -> Outcome {
        let address = try host.memberAddress(isLocal: true)
        let ca = try Certificates.makeCA()
        let root = try Certificates.Signer(ca, of: .init(certificate: Certificates.caCertificateFile, key: caKeyFile))
        let member = try Certificates.makeMember(at: address, names: host.names + names, by: root)
        var extras = Extras(caKey: ca.key, settings: [ConfigurationEntry("db.migrations", text: "all-hosts")])
        extras.writeState = { configuration, account, files in
            let signer = try CertificateStore.firstSigner(
                root: root, member: member.certificate, host: configuration.gossip.knownName, address: address, lifetime: lifetime,
                database: Self.absolute(configuration.database.path))
            try files.folder(signer.folder, mode: 0o750, owner: account)
            // The agent's user owns the state directory, and must not be able to choose where root writes.
            for file in signer.files { try files.file(file.path, file.bytes, mode: file.mode, owner: account, followsLink: false) }
        }
        return try setUp(Invitation(address: address, bootstrap: [], member: member, caCertificates: ca.certificate), extras)
    }

    package func join(by invitation: Invitation) throws -> Outcome {
        var outcome = try setUp(invitation, Extras(settings: invitation.settings))
        if invitation.bootstrap.isEmpty {
            outcome.notes.append("warning: the invitation names no other host: add one to gossip.bootstrap")
        }
        if let warning = invitation.warning { outcome.notes.append("warning: \(warning)") }
        if !invitation.settings.contains(.sharedSchema) {
            outcome.notes.append("copy the schema files of the other hosts to this one first: it is not ready without them")
        }
        return outcome
    }

    // MARK: Lookups

    /// The existing configuration, if it is that of a standalone agent as the package installs it. Throws for any other.
    private func previousConfiguration() throws -> (bytes: [UInt8], text: String)? {
        guard Files.exists(configurationFile) else { return nil }
        let gossip = try AgentConfiguration.load(file: configurationFile, environment: [:]).gossip
        guard gossip.security == .plaintext, gossip.bind.isLoopback, gossip.external == nil, gossip.bootstrap.isEmpty else {
            throw SetupError(
                "this host is already set up: \(configurationFile) makes it the cluster member "
                    + "\(gossip.external ?? gossip.bind). Use `patina init renew` for a new certificate, or --config with a file in "
                    + "another directory for a second agent")
        }
        guard database == nil, api == nil, adminSocket == nil else {
            throw SetupError("\(configurationFile) already exists: edit it instead of passing --db-path, --api-addr or --admin-path")
        }
        let bytes = try Files.read(configurationFile, limit: AgentConfiguration.maximumFileBytes)
        return (bytes, try SavedText.decode(bytes))
    }

    private func newConfiguration(
        _ member: MemberConfiguration, previous: String?, _ extras: Extras
    ) throws -> (text: String, AgentConfiguration) {
        func completed(_ text: String) throws -> (text: String, AgentConfiguration) {
            let base = try AgentConfiguration.parse(text, file: configurationFile)
            var entries = extras.settings.filter { ConfigurationEntry.identifying.contains($0.key) || base.given[$0.path] == nil }
            entries += settings
            if base.database.schemaPaths.isEmpty, !extras.schema.isEmpty {
                entries.append(ConfigurationEntry("db.schema_paths", .array([.string("\(folder)/schema")])))
            }
            let text = entries.reduce(text) { $1.applied(to: $0) }
            return (text, try AgentConfiguration.parse(text, file: configurationFile))
        }
        guard let previous else {
            let database = database.map(Self.absolute) ?? (isSystemWide ? Self.systemDatabase : "\(folder)/data/state.db")
            let socket = adminSocket.map(Self.absolute) ?? "\(Files.parent(of: database) ?? "")/admin.sock"
            guard socket.utf8.count <= SocketAddress.unixPathLimit else {
                throw SetupError(
                    "\(socket) is too long for a socket (\(SocketAddress.unixPathLimit) bytes): choose another path with --admin-path")
            }
            let isShared = (extras.settings + settings).contains(.sharedSchema)
            return try completed(
                member.text(
                    database: database, schema: "\(folder)/schema", isShared: isShared, api: api ?? Self.defaultAPI, adminSocket: socket))
        }
        guard let text = member.text(changing: previous), let changed = try? completed(text) else {
            throw SetupError(
                "\(configurationFile) cannot be edited safely: write [gossip] and the other tables with one key per line, or move the "
                    + "file away")
        }
        return changed
    }

    /// The folder for the cluster's schema files; nil if the host has schema files of its own.
    private func emptySchemaFolder(_ configuration: AgentConfiguration) -> String? {
        let paths = configuration.database.schemaPaths
        guard paths.filter(Files.exists).allSatisfy({ (try? SchemaFiles.load([$0]))?.isEmpty == true }) else { return nil }
        return paths.first { !$0.hasSuffix(".sql") }.map(Self.absolute)
    }

    /// Chooses the agent's user: the one named, or else the owner of existing data, or else `patina` for the system-wide agent, or else the
    /// caller.
    private func account(data: String, hasDatabase: Bool) throws(SetupError) -> (name: String, existing: Account?) {
        let caller = Account.current
        guard caller.user == 0 else {
            guard user == nil || user == caller.name else { throw SetupError("only root can set up an agent for another user (--user)") }
            return (caller.name, caller)
        }
        if let user { return (user, Account.named(user)) }
        // A directory that root owns is no reason to run as root.
        if let owner = Account.owner(of: data), owner.user != 0 || hasDatabase { return (owner.name, owner) }
        return isSystemWide ? (Self.systemUser, Account.named(Self.systemUser)) : (caller.name, caller)
    }

    /// Throws unless this user can access the agent's files, and the executable if a unit refers to it.
    private func demandAccess(for account: Account, data: String, program: String?) throws(SetupError) {
        if let program, let obstacle = account.obstacle(to: program) {
            throw SetupError(
                "the user \(account.name) cannot run \(program) because of the permissions of \(obstacle): install it with "
                    + "`install \(program) /usr/local/bin/patina`, and run that copy")
        }
        if let obstacle = account.obstacle(to: folder) ?? account.obstacle(to: Files.parent(of: data) ?? "/") {
            throw SetupError(
                "the user \(account.name) cannot access \(obstacle): change its permissions, or choose another user with --user")
        }
        if account.user != 0, let owner = Account.owner(of: data), owner.user != account.user, geteuid() != 0 || !Self.isEmpty(data) {
            throw SetupError("\(data) belongs to \(owner.name), and the agent runs as \(account.name): see --user and --db-path")
        }
    }

    /// What `setUp` will write.
    private struct Plan {
        let previous: (bytes: [UInt8], text: String)?
        let member: MemberConfiguration
        let text: String
        let configuration: AgentConfiguration
        /// The database's directory.
        let data: String
        let user: (name: String, existing: Account?)
    }

    private var previousFile: String { configurationFile + ".alone" }

    /// Throws if a host with this address could not be set up. Returns its future configuration, and changes nothing.
    func check(_ address: Address) throws -> AgentConfiguration { try plan(at: address, bootstrap: [], Extras()).configuration }

    private func plan(at address: Address, bootstrap: [String], _ extras: Extras) throws -> Plan {
        let previous = try previousConfiguration()
        let bind = listen.map { $0.port == 0 ? Address(high: $0.high, low: $0.low, port: address.port) : $0 } ?? address
        guard bind.isUnspecified || bind.isLoopback || bind.isOfThisMachine else {
            throw SetupError(
                "this host does not have the address \(bind.host). Check that this is the right host. Behind NAT, pass the "
                    + "host's own address with --listen")
        }
        let member = MemberConfiguration(bind: bind, address: address, bootstrap: bootstrap, folder: folder)
        let (text, configuration) = try newConfiguration(member, previous: previous?.text, extras)
        let wanted = [
            member.ca, member.member.certificate, member.member.key, extras.caKey.map { _ in caKeyFile },
            previous.map { _ in previousFile },
        ]
        if let taken = wanted.compactMap({ $0 }).first(where: Files.exists) {
            throw SetupError(
                "\(taken) already exists and is not overwritten: move it away, or use --config with a file in another directory")
        }

        let data = Files.parent(of: Self.absolute(configuration.database.path)) ?? "/"
        let user = try account(data: data, hasDatabase: Files.exists(configuration.database.path))
        // A user that does not exist yet owns nothing and is in no group.
        try demandAccess(
            for: user.existing ?? Account(name: user.name, user: .max, group: .max), data: data,
            program: isSystemWide ? Environment.executable : nil)
        return Plan(previous: previous, member: member, text: text, configuration: configuration, data: data, user: user)
    }

    // MARK: Writing

    func setUp(_ invitation: Invitation, _ extras: Extras) throws -> Outcome {
        let plan = try plan(at: invitation.address, bootstrap: invitation.bootstrap, extras)
        let (previous, member, text, configuration, data) = (plan.previous, plan.member, plan.text, plan.configuration, plan.data)
        let writesUnit = hasUnit && !ServiceUnit.exists
        let schemaFolder = extras.schema.isEmpty ? nil : emptySchemaFolder(configuration)
        let account = try plan.user.existing ?? Account.make(plan.user.name, home: data)

        // An empty directory that was prepared for the database, or a mount point.
        let takesData = account.user != 0 && Account.owner(of: data).map { $0.user != account.user } == true
        var files = NewFiles()
        do {
            try files.folder(folder)
            try files.folder(data, mode: 0o750, owner: account)
            if let key = extras.caKey { try files.file(caKeyFile, key, mode: 0o600) }
            try files.file(member.ca, invitation.caCertificates)
            try files.file(member.member.certificate, invitation.member.certificate)
            // Not readable by the agent's group, which includes applications that read the database.
            try files.file(member.member.key, invitation.member.key, mode: 0o600, owner: account)
            try extras.writeState(configuration, account, &files)
            if Files.exists(configuration.database.path), !Files.exists(configuration.database.newIdentityFile) {
                try files.file(configuration.database.newIdentityFile, [], owner: account)
            }
            if let schemaFolder {
                try files.folder(schemaFolder)
                for file in extras.schema { try files.file("\(schemaFolder)/\(file.name)", file.content) }
            }
            if writesUnit {
                let unit = ServiceUnit.text(program: Environment.executable, configuration: configurationFile, user: account.name)
                try files.file(ServiceUnit.path, Array(unit.utf8))
            }
            if takesData, chown(data, account.user, account.group) != 0 {
                throw SystemError("cannot change the owner of \(data) to \(account.name)")
            }
            // Write the configuration last, because it marks the host as set up.
            if let previous {
                try files.file(previousFile, previous.bytes, mode: 0o600)
                try Files.renewSecret(configurationFile, with: Array(text.utf8))
            } else {
                try files.folder("\(folder)/schema")
                try files.file(configurationFile, Array(text.utf8))
            }
        } catch {
            files.rollBack()
            throw Self.failure(error)
        }

        var outcome = Outcome()
        if plan.user.existing == nil { outcome.notes.append("created the user \(account.name)") }
        outcome.notes += files.paths.map { "created \($0)" }
        if takesData { outcome.notes.append("changed the owner of \(data) to \(account.name)") }
        if previous != nil { outcome.notes.append("changed [gossip] in \(configurationFile); the previous file is \(previousFile)") }
        if Files.exists(configuration.database.path) {
            outcome.notes.append(
                "kept \(configuration.database.path): its rows will replicate to the cluster, and merge with any of the same key")
        }
        if !extras.schema.isEmpty, schemaFolder == nil {
            outcome.notes.append("kept this host's schema files instead of the signer's: they must define the same tables")
        }
        if configuration.services.engine != nil, account.user != 0 {
            outcome.notes.append(
                "the user \(account.name) needs access to the container engine's socket, which usually equals root access: "
                    + "see \"Service discovery for containers\" in the manual")
        }
        outcome.start = startCommand(as: account)
        return outcome
    }

    func startCommand(as account: Account) -> String {
        guard !hasUnit else { return "systemctl enable patina && systemctl restart patina" }
        let become = account.user == geteuid() ? "" : "runuser -u \(account.name) -- "
        return "\(become)\(Self.shellWord(Environment.executable)) agent --config \(Self.shellWord(configurationFile))"
    }

    /// Adds advice to an error from writing a file.
    static func failure(_ error: any Error) -> SetupError {
        let isDenied = (error as? SystemError)?.code == EACCES && geteuid() != 0
        return SetupError("\(error)\(isDenied ? "; run this as root, or use --config with a file in a directory that you own" : "")")
    }

    private static func isEmpty(_ folder: String) -> Bool { (try? Files.list(folder))?.allSatisfy { $0 == "lost+found" } == true }

    static func absolute(_ path: String) -> String {
        let whole = path.hasPrefix("/") ? path : "\(Environment.workingDirectory)/\(path)"
        return "/" + whole.split(separator: "/").filter { $0 != "." }.joined(separator: "/")
    }

    /// Quotes a path for the shell.
    package static func shellWord(_ path: String) -> String {
        path.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) } ? path : "'\(path.replacing("'", with: "'\\''"))'"
    }
}
