import Glibc
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import PatinaTOML
import PatinaTemplates

/// Loads the configuration from its file and the environment.
extension AgentConfiguration {
    /// Corrosion's default configuration file. `HostSetup.defaultConfiguration` chooses between it and Patina's.
    public static let defaultFile = "/etc/corrosion/config.toml"
    /// The maximum size of a configuration file.
    public static let maximumFileBytes = 4 * 1_024 * 1_024

    /// What a configuration is loaded for.
    public enum Purpose: Hashable, Sendable {
        case agent
        /// A command that talks to the agent or opens its database. It needs no gossip security settings.
        case command
    }

    /// Reads the file, applies environment overrides, and validates the result.
    ///
    /// - Throws: `ConfigurationError`, whose description is a one-line message for users.
    public static func load(
        file: String = defaultFile, environment: [String: String] = Environment.variables, for purpose: Purpose = .agent
    ) throws(ConfigurationError) -> AgentConfiguration {
        var configuration = try parse(text(of: file), file: file, environment: environment, for: purpose)
        if configuration.given[["admin", "uds_path"]] == nil {
            let socket = DefaultAdminSocket(database: configuration.database.path)
            configuration.admin.socketPath = purpose == .agent ? socket.toListen : socket.toAsk
        }
        configuration.warnings += configuration.exposedFiles(file) + TemplateRule.sharedDestinations(of: configuration.templates)
        return configuration
    }

    /// The admin socket that a file names, even if the rest is invalid: an error must not send a command to the wrong agent. Returns the
    /// default if the file is unreadable or names none.
    ///
    /// - Throws: if the file may name a socket but cannot be parsed that far.
    public static func adminSocket(file: String, environment: [String: String] = Environment.variables) throws(ConfigurationError) -> String
    {
        guard let text = try? text(of: file) else { return Admin.defaultSocketPath }
        do throws(ConfigurationError) {
            var tree = try canonical(ConfigurationTable(toml: text, file: file), under: [], file: file)
            var warnings: [String] = []
            override(&tree, with: environment, warnings: &warnings)
            let reader = ConfigurationReader(tree: tree, file: file)
            if let named = try reader.string("admin.uds_path") { return named }
            return (try? reader.string("db.path")).map { DefaultAdminSocket(database: $0).toAsk } ?? Admin.defaultSocketPath
        } catch {
            guard text.firstRange(of: "admin") == nil else { throw error }
            return Admin.defaultSocketPath
        }
    }

    private static func text(of file: String) throws(ConfigurationError) -> String {
        let bytes: [UInt8]
        do throws(SystemError) {
            bytes = try Files.read(file, limit: maximumFileBytes)
        } catch {
            let reason =
                if error.code == EFBIG {
                    "it has more than \(maximumFileBytes) bytes"
                } else {
                    error.call.hasPrefix("open") ? error.reason : "it cannot be read"
                }
            throw .unreadable(file: file, reason: reason)
        }
        do throws(SavedText.DecodingError) { return try SavedText.decode(bytes) } catch {
            throw .unreadable(file: file, reason: error.description)
        }
    }

    /// As `load`, from text. `file` is for messages only.
    public static func parse(
        _ text: String, file: String, environment: [String: String] = [:], for purpose: Purpose = .agent, dialect: Dialect = .current
    ) throws(ConfigurationError) -> AgentConfiguration {
        var warnings: [String] = []
        var tree = try canonical(ConfigurationTable(toml: text, file: file), under: [], file: file)
        let hasSecrets = SecurityKeys.secrets.contains { tree[KnownKeys.parts($0)] != nil }
        override(&tree, with: environment, warnings: &warnings)
        try report(tree, under: [], file: file, into: &warnings)
        let reader = ConfigurationReader(tree: tree, file: file, dialect: dialect)

        guard let path = try reader.string("db.path") else {
            throw reader.missing("db.path", example: "path = \"/var/lib/patina/state.db\"")
        }
        let bind = try reader.addresses("api.bind_addr") ?? []
        guard !bind.isEmpty || reader.has("api.uds_path") else {
            throw reader.missing("api.bind_addr", example: "bind_addr = \"127.0.0.1:8080\"")
        }
        guard let gossipBind = try reader.address("gossip.bind_addr") else {
            throw reader.missing("gossip.bind_addr", example: "bind_addr = \"10.0.0.1:4001\"")
        }
        if dialect == .corrosion { try CorrosionValidation.check(reader) }
        let security: Security
        do throws(ConfigurationError) {
            security = try Self.security(reader, &warnings)
        } catch {
            guard purpose == .command else { throw error }
            // A placeholder; no agent starts with it.
            security = .server(KeyPair(certificate: "", key: ""), ca: "")
        }
        var configuration = AgentConfiguration(
            database: Database(path: path), api: API(bind: bind), gossip: Gossip(bind: gossipBind, security: security))
        configuration.api.tls = try tls(reader, section: "api.tls")
        configuration.postgres = PostgresConfiguration(reader)
        warnings += configuration.postgres.problems
        configuration.tracing = Settings.readTracing(reader, environment: environment, warnings: &warnings)
        for setting in Settings.all {
            do throws(ConfigurationError) { try setting.read?(reader, setting.key, &configuration) } catch {
                guard dialect == .patina, Settings.lenient.contains(setting.key) else { throw error }
                warnings.append("\(error); \(setting.key) is ignored")
            }
        }
        configuration.templates = try templates(reader, memory: MemoryBudget(configuration).available.bytes)
        configuration.hasSecretsInFile = hasSecrets
        configuration.given = tree
        configuration.warnings = warnings + configuration.warnings + configuration.securityWarnings
        return configuration
    }

    // MARK: Keys that are read together

    static func tls(_ reader: ConfigurationReader, section: String) throws(ConfigurationError) -> TLS? {
        guard reader.has(section) else { return nil }
        var tls = TLS(server: try keyPair(section, "server", reader))
        tls.ca = try reader.string("\(section).ca_file")
        tls.verifiesClients = try reader.boolean("\(section).verify_client") ?? false
        guard !tls.verifiesClients || tls.ca != nil else {
            throw reader.missing("\(section).ca_file", example: "ca_file = \"/etc/patina/ca_cert.pem\" (verify_client = true needs it)")
        }
        return tls
    }

    private static func security(_ reader: ConfigurationReader, _ warnings: inout [String]) throws(ConfigurationError) -> Security {
        let isPlaintext = try reader.boolean("gossip.plaintext") ?? false
        guard reader.has("gossip.tls") else {
            guard isPlaintext else {
                throw .conflict(
                    reason: "gossip has neither TLS nor plaintext: add [gossip.tls] with cert_file, key_file and ca_file, or, on a "
                        + "trusted network, set plaintext = true under [gossip]", file: reader.file)
            }
            return .plaintext
        }
        guard !isPlaintext else {
            let reason = "gossip.plaintext = true contradicts [gossip.tls]; remove one of them"
            guard reader.dialect == .corrosion else { throw .conflict(reason: reason, file: reader.file) }
            warnings.append("\(reason). As in Corrosion, the certificates are ignored and peers are not verified")
            return .plaintext
        }
        let server = try keyPair("gossip.tls", "server", reader)
        let ca = try reader.string("gossip.tls.ca_file")
        let isInsecure = try reader.boolean("gossip.tls.insecure") ?? false
        let verifiesClients = try reader.boolean("gossip.tls.verify_client")
        var client: KeyPair?
        if reader.has("gossip.tls.client") {
            guard ca != nil else {
                throw reader.missing("gossip.tls.ca_file", example: "ca_file = \"/etc/patina/ca_cert.pem\" ([gossip.tls.client] needs it)")
            }
            client = try keyPair("gossip.tls.client", "client", reader)
        }
        guard let ca else {
            guard isInsecure else {
                throw .conflict(
                    reason: "[gossip.tls] has no ca_file to verify peers with: add it, or set insecure = true to skip verification",
                    file: reader.file)
            }
            guard verifiesClients != true else {
                throw reader.missing("gossip.tls.ca_file", example: "ca_file = \"/etc/patina/ca_cert.pem\" (verify_client = true needs it)")
            }
            return .server(server, ca: nil)
        }
        // The server certificate serves both roles unless a client certificate is configured.
        return verifiesClients ?? true
            ? .mutual(server: server, ca: ca, client: client ?? server) : .server(server, ca: ca)
    }

    private static func keyPair(_ section: String, _ name: String, _ reader: ConfigurationReader) throws(ConfigurationError) -> KeyPair {
        guard let certificate = try reader.string("\(section).cert_file") else {
            throw reader.missing("\(section).cert_file", example: "cert_file = \"/etc/patina/\(name)_cert.pem\"")
        }
        guard let key = try reader.string("\(section).key_file") else {
            throw reader.missing("\(section).key_file", example: "key_file = \"/etc/patina/\(name)_key.pem\"")
        }
        return KeyPair(certificate: certificate, key: key)
    }

    // MARK: Tree

    /// Replaces aliases with canonical key names.
    private static func canonical(
        _ table: ConfigurationTable, under parent: [String], file: String
    ) throws(ConfigurationError) -> ConfigurationTable {
        var result = ConfigurationTable()
        for entry in table.entries {
            let path = KnownKeys.canonical(parent + [entry.key])
            let name = path.last ?? entry.key
            guard result[name] == nil || Settings.isInTracingSection(path) else {
                throw .conflict(reason: "\(path.joined(separator: ".")) is set twice, under different aliases", file: file)
            }
            result[name] = try canonical(entry.value, under: path, file: file)
        }
        return result
    }

    private static func canonical(
        _ value: ConfigurationValue, under path: [String], file: String
    ) throws(ConfigurationError) -> ConfigurationValue {
        switch value {
        case .table(let table): return .table(try canonical(table, under: path, file: file))
        case .array(let elements):
            var result: [ConfigurationValue] = []
            for element in elements { result.append(try canonical(element, under: path, file: file)) }
            return .array(result)
        case .string, .integer, .real, .boolean, .other, .text: return value
        }
    }

    /// Applies environment variables: section and key joined by two underscores, in any case, such as `DB__PATH` or `api__authz__bearer`.
    private static func override(_ tree: inout ConfigurationTable, with environment: [String: String], warnings: inout [String]) {
        for variable in environment.keys.sorted() {
            guard let text = environment[variable], variable.contains("__") else { continue }
            let parts = variable.lowercased().split(separator: "__", omittingEmptySubsequences: false).map(String.init)
            guard let section = parts.first, KnownKeys.sections.contains(section), !parts.contains("") else { continue }
            let path = KnownKeys.canonical(parts)
            if !tree.set(.text(text, variable: variable), at: path[...]) {
                warnings.append(
                    "environment variable \(variable) has no effect: \(path.dropLast().joined(separator: ".")) is not a section")
            }
        }
    }

    /// Warns about keys that have no effect, once per table if that applies to all of it.
    ///
    /// - Throws: for an unknown key that looks like a security setting.
    private static func report(
        _ table: ConfigurationTable, under parent: [String], file: String, into warnings: inout [String]
    ) throws(ConfigurationError) {
        for entry in table.entries {
            let path = parent + [entry.key]
            let name = path.joined(separator: ".")
            let isSection = parent.isEmpty && KnownKeys.sections.contains(entry.key)
            if isSection, !KnownKeys.all.contains(where: { $0.path.first == entry.key && $0.use == .used }) {
                warnings.append("section [\(name)] is accepted, but has no effect in this version")
                continue
            }
            guard isSection || KnownKeys.find(path) != nil else {
                let variable = entry.value.variable
                // `PostgresConfiguration` keeps the port closed instead of stopping the agent.
                if !path.starts(with: ["api", "pg"]), !Settings.isInTracingSection(path),
                    let meant = SecurityKeys.meant(by: path, entry.value)
                {
                    throw .unknownGuard(key: name, meant: meant, origin: variable.map { "environment variable \($0)" } ?? file)
                }
                let hint = KnownKeys.nearest(to: path).map { "; did you mean \($0)?" } ?? ""
                let origin = variable.map { " (from environment variable \($0))" } ?? ""
                warnings.append("unknown key \(name)\(origin) is ignored\(hint)")
                continue
            }
            if let key = KnownKeys.find(path), key.use == .accepted {
                warnings.append("\(name) is accepted, but has no effect in this version")
            } else if case .table(let inner) = entry.value {
                try report(inner, under: path, file: file, into: &warnings)
            } else if case .array(let elements) = entry.value {
                for case .table(let inner) in elements { try report(inner, under: path, file: file, into: &warnings) }
            }
        }
    }
}
