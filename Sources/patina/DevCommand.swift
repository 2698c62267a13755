import PatinaAgent
import PatinaCommandLine
import PatinaIO

/// The command group `patina dev`.
struct Dev: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dev", abstract: "Start a local cluster or a demo, to try Patina out.",
        subcommands: [DevCluster.self, DevDemo.self, DevRhai.self])
}

/// The command `patina dev cluster`.
struct DevCluster: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Start a local cluster of agents with mutual TLS. Ctrl-C stops it.",
        discussion: """
            Each agent is a child process that listens on free ports of 127.0.0.1, with certificates that are generated for this cluster. \
            The files are kept in a temporary folder and deleted on exit, unless you pass --directory. Without --schema, a new cluster \
            accepts CREATE TABLE and the migrations of an ORM, and serves DNS and the Consul API.
            """)

    @Option(name: [.customShort("n"), .customLong("nodes")], help: ArgumentHelp("The number of agents, from 1 to 64.", valueName: "count"))
    var nodes = 3

    @Option(help: ArgumentHelp("Keep the files in this folder, and reuse the databases that it contains.", valueName: "path"))
    var directory: String?

    @Option(help: ArgumentHelp("A schema file or folder. (default: a shared schema with a table named notes)", valueName: "path"))
    var schema: String?

    func validate() throws {
        guard DevelopmentClusterConfiguration.nodeRange.contains(nodes) else {
            throw ValidationError("--nodes must be between 1 and 64, not \(nodes).")
        }
    }

    func run() async throws {
        let stop = StopSignals.task()
        let cluster = try DevelopmentCluster(
            DevelopmentClusterConfiguration(nodes: nodes, directory: directory, schema: schema, executable: Environment.executable))
        Output.error("starting \(nodes) agents in \(cluster.directory)")
        if schema != nil, cluster.ignoresSchemaFiles {
            Output.error("note: --schema does not change this folder's shared schema: run `patina schema apply`, or use a new folder")
        }
        let starting = Task { try await cluster.start() }
        Task {
            await stop.value
            starting.cancel()
        }
        do {
            try await starting.value
        } catch {
            await cluster.stop()
            if error is CancellationError { return }
            throw Failure("the cluster did not start: \(error)")
        }

        Self.printAddresses(of: cluster)
        let (first, last) = (cluster.nodes[0], cluster.nodes[cluster.nodes.count - 1])
        // The name by which the user called this program works in their other terminals, unless it is a relative path.
        let called = ProgramArguments.all[0]
        let patina = HostSetup.shellWord(called.contains("/") ? Environment.executable : called)
        if schema == nil {
            Output.line("Write to one agent and read from another, with the CLI or over HTTP:")
            Output.line("  \(patina) --api-addr \(first.api) exec \"INSERT INTO notes (id, text) VALUES (2, 'hi')\"")
            Output.line("  \(patina) --api-addr \(last.api) query \"SELECT * FROM notes\"")
            let write = #"["INSERT INTO notes (id, text) VALUES (1, 'hello')"]"#
            Output.line(Self.curl(first, "transactions", write.split(separator: "'").joined(separator: #"'\''"#)))
            Output.line(Self.curl(last, "queries", #""SELECT * FROM notes""#))
            Output.line("")
        }
        Output.line("Connect with psql or any other PostgreSQL client:")
        Output.line("  psql postgresql://\(first.postgres)/patina")
        Output.line("")
        if cluster.servesDiscovery {
            Output.line("Register a service on one agent, and look it up on another:")
            Output.line("  \(patina) --config \(HostSetup.shellWord(first.configuration)) service register web --port 8080")
            Output.line("  dig @\(last.dns.host) -p \(last.dns.port) +short web.service.consul SRV")
            Output.line("  curl \(last.consul)/v1/health/service/web")
            Output.line("")
        }
        Output.line("Check the cluster's health in a terminal or a browser:")
        Output.line("  \(patina) --config \(HostSetup.shellWord(first.configuration)) status")
        Output.line("  http://\(first.api)/cluster")
        Output.line("")
        Output.line("Ctrl-C stops the cluster.")
        Output.flush()

        let watching = Task {
            for await case .died(_, let text) in cluster.incidents { Output.error(text) }
        }
        await stop.value
        Output.error("stopping")
        await cluster.stop()
        await watching.value
    }

    private static func printAddresses(of cluster: DevelopmentCluster) {
        var table = TextTable(columns: [("agent", .left), ("HTTP API", .left), ("gossip", .left), ("files", .left)])
        var listeners = TextTable(columns: [("agent", .left), ("PostgreSQL", .left), ("Consul API", .left), ("DNS", .left)])
        for node in cluster.nodes {
            table.add([node.name, "http://\(node.api)", "\(node.gossip)", node.directory])
            listeners.add([node.name, "\(node.postgres)", "\(node.consul)", "\(node.dns)"])
        }
        for shown in cluster.servesDiscovery ? [table, listeners] : [table] {
            for line in shown.lines() + [""] { Output.line(line) }
        }
    }

    private static func curl(_ node: DevelopmentNode, _ route: String, _ body: String) -> String {
        "  curl http://\(node.api)/v1/\(route) -H 'content-type: application/json' -d '\(body)'"
    }
}
