import PatinaIO
import PatinaProtocol
import PatinaStore
import PatinaTOML

/// The name, files and addresses of one agent in a development cluster.
public struct DevelopmentNode: Hashable, Sendable {
    /// `node-1`, `node-2`, …
    public let name: String
    public let directory: String
    /// The HTTP interface.
    public let api: Address
    /// Where the other nodes reach it.
    public let gossip: Address
    /// The PostgreSQL port.
    public let postgres: Address
    /// These two are in use only if the cluster `servesDiscovery`.
    package let consul: Address
    package let dns: Address

    public var configuration: String { directory + "/config.toml" }
    public var database: String { directory + "/patina.db" }
    public var adminSocket: String { directory + "/admin.sock" }
    public var log: String { directory + "/agent.log" }
}

/// Creates the files of a development cluster: certificates, the schema and one configuration per node.
struct DevelopmentLayout: Sendable {
    let root: String
    /// Whether the folder was created for this run and is deleted afterwards.
    let isTemporary: Bool
    let nodes: [DevelopmentNode]
    /// The configuration of an earlier run, if the folder has its databases.
    let earlier: AgentConfiguration?
    /// Whether the agents serve DNS and the Consul API. Those add tables, so a cluster that follows schema files does without them.
    private(set) var servesDiscovery = false

    /// The schema that a cluster gets when it is given none.
    static let exampleSchema = """
        CREATE TABLE notes (
            id INTEGER NOT NULL PRIMARY KEY,
            text TEXT NOT NULL DEFAULT '',
            author TEXT NOT NULL DEFAULT ''
        );

        """

    /// Creates the folder, or reuses the databases and the CA of an earlier run. The ports are always new.
    init(_ configuration: DevelopmentClusterConfiguration) throws {
        if let directory = configuration.directory {
            root = Self.absolute(directory)
            isTemporary = false
            try Self.makeDirectory(root)
        } else {
            root = try Files.makeTemporaryDirectory(prefix: "patina-dev-")
            isTemporary = true
        }
        do {
            let ports = try FreePorts.find(5 * configuration.nodes).map(Self.loopback)
            let root = root
            nodes = (0..<configuration.nodes).map { index in
                DevelopmentNode(
                    name: "node-\(index + 1)", directory: "\(root)/node-\(index + 1)", api: ports[5 * index],
                    gossip: ports[5 * index + 1], postgres: ports[5 * index + 2], consul: ports[5 * index + 3], dns: ports[5 * index + 4])
            }
            earlier = Files.exists(nodes[0].database) ? try? AgentConfiguration.load(file: nodes[0].configuration) : nil
            try writeFiles(schema: configuration.schema)
        } catch {
            if isTemporary { try? Files.remove(root) }
            throw error
        }
    }

    private static func loopback(_ port: UInt16) -> Address { Address(ipv4: 0x7F00_0001, port: port) }

    /// Removes the folder when it was made for this run.
    func remove() {
        if isTemporary { try? Files.remove(root) }
    }

    /// The agents may have another working directory.
    private static func absolute(_ path: String) -> String { path.hasPrefix("/") ? path : "\(Environment.workingDirectory)/\(path)" }

    private mutating func writeFiles(schema: String?) throws {
        // Longer paths than this cannot be bound as a Unix socket.
        guard nodes.allSatisfy({ $0.adminSocket.utf8.count <= 100 }) else {
            throw DevelopmentError("the path \(root) is too long for the admin sockets below it: choose a shorter --directory")
        }
        let schemaPath =
            try schema.map { path -> String in
                guard Files.exists(path) else { throw DevelopmentError("there is no schema file or folder \(path)") }
                return Self.absolute(path)
            } ?? "\(root)/schema.sql"
        if schema == nil, !Files.exists(schemaPath) { try write(Self.exampleSchema, to: schemaPath) }

        let (ca, isShared) = (try makeCA(), sharesSchema(schemaPath, isGiven: schema != nil))
        servesDiscovery = isShared
        for node in nodes {
            try Self.makeDirectory(node.directory)
            try makeCertificates(of: node, ca)
            try write(configurationText(for: node, schema: schemaPath, isShared: isShared), to: node.configuration)
        }
    }

    /// A new cluster has a shared schema, unless the user's files do without one. The databases of an earlier run keep their mode.
    private func sharesSchema(_ path: String, isGiven: Bool) -> Bool {
        if let earlier { return earlier.database.isSchemaShared }
        if !isGiven, (try? Files.text(path)) == Self.exampleSchema { return true }
        return (try? SchemaSeed(SchemaFiles.load([path]))) != nil
    }

    /// Generates the cluster's CA, unless an earlier run left one.
    private func makeCA() throws(CertificateError) -> AgentConfiguration.KeyPair {
        let pair = AgentConfiguration.KeyPair(
            certificate: "\(root)/\(Certificates.caCertificateFile)", key: "\(root)/\(Certificates.caKeyFile)")
        if !Files.exists(pair.certificate) {
            try Certificates.generateCA(certificate: pair.certificate, key: pair.key)
        }
        return pair
    }

    /// New certificates at every start: those of an earlier run may have expired.
    private func makeCertificates(of node: DevelopmentNode, _ ca: AgentConfiguration.KeyPair) throws(CertificateError) {
        let folder = node.directory
        try Certificates.generateServer(
            hosts: ["127.0.0.1"], ca: ca, certificate: "\(folder)/\(Certificates.serverCertificateFile)",
            key: "\(folder)/\(Certificates.serverKeyFile)", force: true)
        try Certificates.generateClient(
            ca: ca, certificate: "\(folder)/\(Certificates.clientCertificateFile)",
            key: "\(folder)/\(Certificates.clientKeyFile)", force: true)
    }

    private func configurationText(for node: DevelopmentNode, schema: String, isShared: Bool) -> String {
        let bootstrap = nodes.filter { $0 != node }.prefix(3).map { TOMLText.quote($0.gossip.description) }.joined(separator: ", ")
        let names = earlier.map { $0.postgres.listeners.first?.databases ?? [] } ?? [ConfigurationEntry.defaultDatabase]
        let databases = names.isEmpty ? "" : "\ndatabases = [\(names.map(TOMLText.quote).joined(separator: ", "))]"
        let discovery = "\n\n[api.consul]\naddr = \"\(node.consul)\"\n\n[api.dns]\naddr = \"\(node.dns)\""
        return """
            [db]
            path = \(TOMLText.quote(node.database))
            schema_paths = [\(TOMLText.quote(schema))]\(isShared ? "\nschema = \"shared\"\nconstraints = \"local\"" : "")

            [api]
            bind_addr = \(TOMLText.quote(node.api.description))
            cluster_page = true

            [api.pg]
            bind_addr = \(TOMLText.quote(node.postgres.description))\(databases)\(servesDiscovery ? discovery : "")

            [admin]
            uds_path = \(TOMLText.quote(node.adminSocket))

            [log]
            colors = false

            [gossip]
            bind_addr = \(TOMLText.quote(node.gossip.description))
            host_name = \(TOMLText.quote(node.name))
            bootstrap = [\(bootstrap)]

            [gossip.tls]
            cert_file = \(TOMLText.quote(node.directory + "/server_cert.pem"))
            key_file = \(TOMLText.quote(node.directory + "/server_key.pem"))
            ca_file = \(TOMLText.quote(root + "/ca_cert.pem"))

            [gossip.tls.client]
            cert_file = \(TOMLText.quote(node.directory + "/client_cert.pem"))
            key_file = \(TOMLText.quote(node.directory + "/client_key.pem"))

            """
    }

    private func write(_ text: String, to path: String) throws(DevelopmentError) {
        do throws(SystemError) {
            try Files.replace(path, with: Array(text.utf8))
        } catch {
            throw DevelopmentError("cannot write \(path): \(error.reason)")
        }
    }

    private static func makeDirectory(_ path: String) throws(DevelopmentError) {
        do throws(SystemError) {
            try Files.makeDirectory(path)
        } catch {
            throw DevelopmentError("cannot make the folder \(path): \(error.reason)")
        }
    }
}
