import PatinaClient
import PatinaLogging
import PatinaProtocol
import PatinaRuntime
import PatinaStore

/// Every key that has an effect. See `Setting`.
public enum Settings {
    struct Section: Sendable {
        let name: String
        /// The sample has it as a comment: being there, it changes something.
        var isOptional = false
        /// There may be many of it: `[[template]]`.
        var isList = false
        let settings: [Setting]

        var heading: String { isList ? "[[\(name)]]" : "[\(name)]" }
    }

    static let sections = [
        Section(name: "db", settings: database), Section(name: "api", settings: api),
        Section(name: "api.tls", isOptional: true, settings: apiTLS),
        Section(name: "api.consul", isOptional: true, settings: ServiceSettings.consul),
        Section(name: "api.dns", isOptional: true, settings: ServiceSettings.dns), Section(name: "gossip", settings: gossip),
        Section(name: "gossip.compression", settings: compression),
        Section(name: "gossip.tls", settings: tls), Section(name: "perf", settings: performance + syncPauses),
        Section(name: "reaper", settings: reaper), Section(name: "admin", settings: admin),
        Section(name: "log", settings: log), Section(name: "template", isOptional: true, isList: true, settings: template),
        Section(name: "consul", settings: consul), Section(name: "telemetry.prometheus", isOptional: true, settings: metrics),
        Section(name: "troubles", settings: health),
    ]

    static let all = sections.flatMap(\.settings)

    /// The headings of the sections in which a key differs that is read at the start only.
    static func sections(changedFrom running: AgentConfiguration, to new: AgentConfiguration) -> [String] {
        sections.filter { section in
            let paths = section.isList ? [[section.name]] : section.settings.filter { !$0.isReloaded }.map(\.path)
            return paths.contains { running.given[$0] != new.given[$0] }
        }.map(\.heading)
    }

    /// Keys with which earlier versions started whatever they said. A mistake in one is warned of; it ends only who is called as Corrosion.
    static let lenient = Set((reaper + syncPauses).map(\.key) + ["gossip.client_addr", "telemetry.prometheus.bind_addr"])

    private static let database: [Setting] = [
        Setting(
            "db.path", required: true, "\"/var/lib/patina/state.db\"",
            "the database file; made when it is missing, as is its directory. One of another program "
                + "[is taken over](existing-databases.md)"),
        Setting(
            "db.schema_paths", "[]",
            "files, or directories of which each `.sql` file is taken in the order of its name; those that begin with a dot are passed over"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let paths = try reader.strings(key) { new.database.schemaPaths = paths }
        },
        Setting(
            "db.allow_destructive_schema", ours: true, "false",
            "`true`: schema files may drop columns and tables and change columns, at the start and at every reload; what they held is lost "
                + "on this node ([schema.md](schema.md#changing-a-schema))"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let isAllowed = try reader.boolean(key) { new.database.allowDestructiveSchema = isAllowed }
        },
        Setting(
            "db.cache_size_kib", "-1048576", fallback: "`-1048576`, or an eighth of the memory where that is less",
            "page cache of the writing connection: negative in KiB, positive in pages of 4 KiB"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let size = try reader.integer(key, nearestIn: -1_073_741_824...268_435_456, least: .min, &new.warnings) else { return }
            // SQLite's convention.
            new.database.cacheKiB = Int(size < 0 ? -size : size * 4)
        },
        Setting(
            "db.synchronous", ours: true, "\"full\"",
            "`\"full\"`: an acknowledged write survives a power loss, for one sync of the disk per commit, which transactions that "
                + "wait together share; `\"normal\"`: only a crash of the process. A power loss takes back the newest "
                + "writes then, and those that no other node had seen are lost"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let synchronous: Synchronous = try reader.choice(key) { new.database.store.synchronous = synchronous }
        },
        Setting(
            "db.local_keys", ours: true, "[]",
            "tables whose rows get the keys 1, 2, 3… when they are inserted without one, as in any SQLite database: only for tables that "
                + "one node alone inserts into. In all others such keys are large numbers that no other node makes up "
                + "([merging.md](merging.md))"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let tables = try reader.strings(key) { new.database.store.localKeys = tables }
        },
        Setting(
            "db.subscriptions_path", "\"/var/lib/patina/subscriptions\"", fallback: "beside the database",
            "a directory for the log of [subscriptions](subscriptions.md)"
        ) { (reader, key, new) throws(ConfigurationError) in new.database.subscriptionsPath = try reader.string(key) },
        Setting(
            "db.change_history_mb", ours: true, "64",
            "1 to 65536: how much is kept for programs that follow all changes (`GET /v1/changes`)"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let size = try reader.integer(key, in: 1...65_536) { new.database.store.historyBytes = Int(size) << 20 }
        },
        Setting(
            "db.write_log", ours: true, "\"30d\"", fallback: "none",
            "how long `__patina_writes` says [who wrote what](rights.md#the-log-of-writes): a whole number and `s`, `m`, `h` or `d`"
        ) { (reader, key, new) throws(ConfigurationError) in new.database.store.writeLog = try reader.period(key) },
        Setting(
            "db.tombstone_retention_secs", ours: true, "2592000", fallback: "none",
            "3600 or more, the same on all nodes: deletions are forgotten when they are so old. No node may then be cut off for more than "
                + "half of it ([tombstones.md](tombstones.md)). Without it they are remembered for ever. Not for those of `reaper.tables`"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.integer(key, in: 3_600...3_153_600_000) {
                new.database.store.tombstoneRetention = .seconds(seconds)
            }
        },
    ]

    private static let api: [Setting] = [
        Setting(
            "api.bind_addr", aliases: ["addr"], sampled: true, "\"127.0.0.1:8080\"", fallback: "**required** without `uds_path`",
            "an address, or an array of them"),
        Setting(
            "api.uds_path", ours: true, "\"/run/patina/api.sock\"", fallback: "none",
            "a Unix socket for the same API, always without TLS; mode 0660, so that the agent's group may use it"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.socketPath = try reader.string(key) },
        Setting(
            "api.authorization", aliases: ["authz"], "{ bearer-token = \"a long random text\" }", fallback: "none",
            "a table with one key, `bearer-token` (alias `bearer`): demanded of every request"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard reader.has(key) else { return }
            guard let token = try reader.string("\(key).bearer-token") else {
                throw reader.missing("\(key).bearer-token", example: "bearer-token = \"a long random text\"")
            }
            new.api.bearerToken = token
        },
        Setting(
            "api.tokens_file", ours: true, "\"/etc/patina/tokens.toml\"", fallback: "none",
            "[named tokens](tokens.md) with rights by table, beside that of `authorization` or alone: every request has to show one. The "
                + "file is read again by `patina reload`"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.tokensFile = try reader.string(key) },
        Setting(
            "api.endpoint_name", "\"a name\"", fallback: "none", "a request that names another endpoint is answered with 421"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.endpointName = try reader.string(key) },
        Setting(
            "api.allowed_origins", ours: true, "[]",
            "origins such as `\"https://status.example.com\"` whose pages may read everything in a browser, and write nothing; `\"*\"`: "
                + "all ([http-api.md](http-api.md#browsers-and-cors))"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.allowedOrigins = try reader.origins(key) ?? [] },
        Setting(
            "api.writing_origins", ours: true, "[]", "origins whose pages may read and run transactions; `\"*\"`: all"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.writingOrigins = try reader.origins(key) },
        Setting(
            "api.allowed_hosts", ours: true, "[]",
            "names such as `\"db.example.com\"` by which a proxy on this host calls the agent, and its Consul API. Without a token "
                + "it answers over loopback only to IP addresses, names without a dot, such as `localhost`, and this host's name; `\"*\"`: "
                + "to all ([http-api.md](http-api.md#browsers-and-cors))"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.allowedHosts = try reader.hosts(key) ?? [] },
        Setting(
            "api.cluster_page", ours: true, "false", "serve the [page of the cluster](status.md#the-page) at `/cluster`, and `/v1/cluster`"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.hasClusterPage = try reader.boolean(key) ?? false },
        Setting(
            "api.max_body_bytes", ours: true, "67108864",
            "bytes of one request body, 1024 to 17179869184; more is answered with 413, and unless this is raised also what is more than a "
                + "quarter of `perf.memory_mb`"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let bytes = try reader.integer(key, in: 1_024...17_179_869_184) { new.api.maximumBodyBytes = Int(bytes) }
        },
    ]

    /// Read together: `AgentConfiguration.TLS`.
    private static let apiTLS: [Setting] = [
        Setting("api.tls.cert_file", ours: true, required: true, "\"/etc/patina/server_cert.pem\"", "the server's certificate, PEM"),
        Setting("api.tls.key_file", ours: true, required: true, "\"/etc/patina/server_key.pem\"", "its key, PEM"),
        Setting(
            "api.tls.ca_file", ours: true, "\"/etc/patina/ca_cert.pem\"", fallback: "none",
            "the authority of clients' certificates: a client that shows one must have it from there. The command line knows the server by "
                + "it; without it, by the system's authorities"),
        Setting("api.tls.verify_client", ours: true, "false", "`true`: clients must show a certificate; needs `ca_file`"),
    ]

    private static let gossip: [Setting] = [
        Setting("gossip.bind_addr", aliases: ["addr"], required: true, "\"10.0.0.1:4001\"", "the UDP address for other nodes"),
        Setting(
            "gossip.external_addr", reloaded: true, "\"203.0.113.1:4001\"", fallback: "the bound address",
            "the address that other nodes are told"
        ) { (reader, key, new) throws(ConfigurationError) in new.gossip.external = try reader.address(key) },
        Setting(
            "gossip.client_addr", "\"10.0.0.1:0\"", fallback: "the bound address",
            "where this node's calls of others come from; port 0: any. No calls are taken there"
        ) { (reader, key, new) throws(ConfigurationError) in new.gossip.source = try reader.address(key) },
        Setting(
            "gossip.bootstrap", "[]",
            "where to look for the cluster: `host:port`, `address:port`, either without the port (4001). `host:port@10.0.0.53` asks that "
                + "DNS server for the name, `@[fd00::53]:5353` one at another port"
        ) { (reader, key, new) throws(ConfigurationError) in
            // Scripts that join a list of no peers write an empty entry.
            guard let bootstrap = try reader.strings(key, skippingEmpty: true) else { return }
            for entry in bootstrap {
                do throws(RuntimeError) { try RuntimeConfiguration.check(bootstrap: entry) } catch {
                    throw reader.unusable(key, error.description)
                }
            }
            new.gossip.bootstrap = bootstrap
        },
        Setting(
            "gossip.plaintext", "false",
            "`true`: nobody is verified. Mandatory when there is no `[gossip.tls]`, and a contradiction when there is"),
        Setting(
            "gossip.cluster_id", ours: true, "0",
            "0 to 65535; nodes of different clusters ignore each other. Two with one number become one when a node hears of both"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let cluster = try reader.integer(key, in: 0...65_535) { new.gossip.cluster = UInt16(cluster) }
        },
        Setting(
            "gossip.member_id", "7", fallback: "none", "0 to 65535; parts a cluster: nodes with another one, or none, are ignored"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let number = try reader.integer(key, in: 0...Int64.max, told: 0...65_535) else { return }
            // As with Corrosion, so that those stay together who were.
            let member = UInt16(truncatingIfNeeded: number)
            if member != number { new.warnings.append("\(key) is \(number), and works as \(member): only 16 bits of it count") }
            new.gossip.member = member
        },
        Setting(
            "gossip.region", ours: true, "\"ams\"", fallback: "none",
            "where this host is: at most \(MemberAttributes.textLimit) bytes. Every node knows the region of every other one"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.gossip.region = try reader.name(key, atMost: MemberAttributes.textLimit)
        },
        Setting(
            "gossip.host_name", ours: true, "\"host-1\"", fallback: "the system's",
            "the name that other nodes know this host by, at most \(MemberAttributes.textLimit) bytes"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.gossip.hostName = try reader.name(key, atMost: MemberAttributes.textLimit)
        },
        Setting(
            "gossip.idle_timeout_secs", "30", "a connection over which nothing came for so long is lost, 1 to 86400; 0: the longest"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let seconds = try reader.integer(key, nearestIn: 0...86_400, &new.warnings) else { return }
            new.gossip.idleTimeout = .seconds(seconds == 0 ? 86_400 : seconds)
        },
        Setting(
            "gossip.idle_connections", ours: true, "2048",
            "[connections that are kept](quic.md#large-clusters) while nothing is sent, 0 to 40000; those of broadcast come on top"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let count = try reader.integer(key, in: 0...40_000) { new.gossip.idleConnections = Int(count) }
        },
        Setting(
            "gossip.max_mtu", "1400", fallback: "found out", "bytes of a UDP payload, 1200 to 65000"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.gossip.maximumMTU = try reader.integer(key, nearestIn: 1_200...65_000, least: 1_200, &new.warnings).map { Int($0) }
        },
        Setting(
            "gossip.disable_gso", "false", "hand the kernel each packet by itself"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let isDisabled = try reader.boolean(key) { new.gossip.disableSegmentationOffload = isDisabled }
        },
        Setting(
            "gossip.copy_above_mb", ours: true, "8",
            "who has fetched so much to catch up, and lacks as much again, may be given a [copy](copies.md). `0`: neither take nor give one"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let size = try reader.integer(key, in: 0...1_048_576) { new.gossip.copyBytes = Int(size) << 20 }
        },
    ]

    /// Read together: `AgentConfiguration.templates`.
    private static let template: [Setting] = [
        Setting("template.source", ours: true, required: true, "\"/etc/patina/upstreams.conf.rhai\"", "the [template](templates.md)"),
        Setting(
            "template.destination", ours: true, required: true, "\"/etc/nginx/conf.d/upstreams.conf\"",
            "the file that it is rendered to, and again whenever the data it shows changes"),
        Setting(
            "template.command", ours: true, "\"nginx -s reload\"", fallback: "none",
            "runs after each change of the file, without a shell, as the agent's user"),
        Setting(
            "template.token_name", ours: true, "\"nginx\"", fallback: "none: it may read everything",
            "the name of a [token](tokens.md) in `api.tokens_file`, whose rights it has"),
        Setting(
            "template.limits", ours: true, "{ operations = 100000000 }", fallback: "[as documented](templates.md#limits)",
            "what one rendering may cost"),
    ]

    private static let consul: [Setting] = [
        Setting(
            "consul.sync", ours: true, "false",
            "`true`: the agent copies the services of this host's Consul agent, as `patina consul sync` does ([consul.md](consul.md))"
        ) { (reader, key, new) throws(ConfigurationError) in new.consul.isCopied = try reader.boolean(key) ?? false },
        Setting(
            "consul.datacenter", ours: true, "\"dc1\"",
            "what programs that know Consul are told that they are in (`[api.consul]`, `[api.dns]`)"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let name = try reader.label(key) { new.services.dnsSettings.datacenter = name }
        },
        Setting(
            "consul.client.address", aliases: ["addr"], "\"127.0.0.1:8501\"",
            "where the Consul agent listens, such as `localhost:8500`; ordinary ones do at port 8500"
        ) { (reader, key, new) throws(ConfigurationError) in if let place = try reader.place(key) { new.consul.address = place } },
        Setting(
            "consul.client.token", ours: true, "\"a token\"", fallback: "none", "needed where Consul controls access"
        ) { (reader, key, new) throws(ConfigurationError) in new.consul.token = try reader.string(key) },
        Setting(
            "consul.client.tls.ca_file", "\"/etc/consul/ca.pem\"", fallback: "none",
            "the authority of Consul's certificate. With any key of `tls` Consul is asked over HTTPS"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard reader.has("consul.client.tls") else { return }
            new.consul.tls = TLSOptions(
                authority: try reader.string(key), certificate: try reader.string("consul.client.tls.cert_file"),
                key: try reader.string("consul.client.tls.key_file"))
        },
        Setting("consul.client.tls.cert_file", "\"/etc/consul/client.pem\"", fallback: "none", "shown to Consul, together with its key"),
        Setting("consul.client.tls.key_file", "\"/etc/consul/client-key.pem\"", fallback: "none", "its key"),
    ]

    /// Read together: `AgentConfiguration.security`.
    private static let tls: [Setting] = [
        Setting(
            "gossip.tls.cert_file", required: true, "\"/etc/patina/server_cert.pem\"",
            "the node's certificate, PEM, shown to those who call and to those whom it calls"),
        Setting("gossip.tls.key_file", required: true, "\"/etc/patina/server_key.pem\"", "its key, PEM"),
        Setting(
            "gossip.tls.ca_file", sampled: true, "\"/etc/patina/ca_cert.pem\"", fallback: "none",
            "the authority whose members are let in, and no others; the system's authorities are not used"),
        Setting(
            "gossip.tls.verify_client", ours: true, "true",
            "`false`: callers need no certificate, so that everybody who reaches the port may read and write; warned of at each start"),
        Setting("gossip.tls.insecure", "false", "must be `true` when there is no `ca_file`: then nobody is verified"),
        Setting(
            "gossip.tls.client.cert_file", "\"/etc/patina/client_cert.pem\"", fallback: "`cert_file` above",
            "another certificate for those whom the node calls; `ca_file` is required then"),
        Setting("gossip.tls.client.key_file", "\"/etc/patina/client_key.pem\"", fallback: "`key_file` above", "its key"),
    ]

    private static let performance: [Setting] = [
        Setting(
            "perf.available_mb", ours: true, "1024", fallback: "what the machine, the agent's control groups and `ulimit` allow",
            "the memory that the agent is to live in, 64 to 16777216, where it shares a host with others. The defaults of `memory_mb` and "
                + "`db.cache_size_kib` follow from it, and what readers and slow clients may take"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let megabytes = try reader.integer(key, in: 64...16_777_216) { new.availableBytes = Int(megabytes) << 20 }
        },
        Setting(
            "perf.largest_transaction", ours: true, "1000000",
            "rows that one transaction may change, 1000 to 100000000; one that changes more is refused, with advice how to split it. "
                + "Each takes 48 bytes and its values of `memory_mb`"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let rows = try reader.integer(key, in: 1_000...100_000_000) { new.database.store.largestTransaction = Int(rows) }
        },
        Setting(
            "perf.memory_mb", ours: true, "256", fallback: "`256`, or a quarter of the memory where that is less",
            "what requests may take together, 16 to 1048576: half of it is for queries (sorts, aggregates, values), a quarter for bodies; "
                + "what is over it gets 503, or waits, and a body that has no place in its quarter gets 413. A transaction whose changes "
                + "take more than all of it is refused"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let megabytes = try reader.integer(key, in: 16...1_048_576) { new.requestBytes = Int(megabytes) << 20 }
        },
        Setting(
            "perf.temporary_mb", ours: true, "4096",
            "what the temporary files of all queries and transactions may take together, 16 to 16777216: sorts that do not fit into "
                + "memory. They never take more of a disk than they leave; a statement that finds no room gets 503"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let megabytes = try reader.integer(key, in: 16...16_777_216) { new.temporaryBytes = Int(megabytes) << 20 }
        },
        Setting(
            "perf.sql_tx_timeout", "60",
            "seconds for which a transaction may keep others from writing, merges included, whatever its own timeout, 0 to 86400; then it "
                + "is ended and taken back. 0: it may for ever"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.integer(key, nearestIn: 0...86_400, &new.warnings) {
                new.database.writer.turn = seconds == 0 ? nil : .seconds(seconds)
            }
        },
        Setting(
            "perf.wal_threshold_mb", "64", fallback: "`64` (Corrosion: 5120)",
            "the size that the file of the write-ahead log is cut to when it begins anew, 1 to 1048576; a log of four times that size is "
                + "warned of: a long read holds it back, or more is written than the disk takes, and then transactions are slowed down. "
                + "At sixteen times that size queries that hold it back are ended"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let megabytes = try reader.integer(key, nearestIn: 1...1_048_576, &new.warnings) else { return }
            new.database.store.logBytes = megabytes << 20
        },
    ]

    private static let admin: [Setting] = [
        Setting(
            "admin.uds_path", aliases: ["path"], "\"\(AgentConfiguration.Admin.defaultSocketPath)\"",
            "the socket that `patina cluster members` asks; mode 0600, and its directory is made. Without this key, an agent whose user "
                + "may not make the usual one listens at `db.path` with `-admin.sock` behind it, and commands find it there"
        ) { (reader, key, new) throws(ConfigurationError) in if let path = try reader.string(key) { new.admin.socketPath = path } }
    ]

    private static let log: [Setting] = [
        Setting(
            "log.format", "\"plaintext\"", "or `\"json\"`: one object a line. Both go to standard error"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let format: AgentLog.Format = try reader.choice(key) { new.log.format = format }
        },
        Setting(
            "log.colors", "true", "only when standard error is a terminal"
        ) { (reader, key, new) throws(ConfigurationError) in if let colors = try reader.boolean(key) { new.log.colors = colors } },
    ]
}
