import PatinaClient
import PatinaLogging
import PatinaProtocol
import PatinaRuntime
import PatinaStore

/// The table of all configuration keys that have an effect, by section. See `Setting`.
public enum Settings {
    struct Section: Sendable {
        let name: String
        /// The section's presence alone has an effect, so the sample comments it out.
        var isOptional = false
        /// An array of tables, such as `[[template]]`.
        var isList = false
        let settings: [Setting]

        var heading: String { isList ? "[[\(name)]]" : "[\(name)]" }
    }

    static let sections = [
        Section(name: "db", settings: database + sharedSchema), Section(name: "api", settings: api),
        Section(name: "api.tls", isOptional: true, settings: apiTLS),
        Section(name: "api.consul", isOptional: true, settings: ServiceSettings.consul),
        Section(name: "api.dns", isOptional: true, settings: ServiceSettings.dns),
        Section(name: "api.pg", isOptional: true, settings: PostgresConfiguration.settings),
        Section(name: "gossip", settings: gossip + availability),
        Section(name: "gossip.compression", settings: compression),
        Section(name: "gossip.tls", settings: tls), Section(name: "perf", settings: performance + syncPauses),
        Section(name: "reaper", settings: reaper), Section(name: "admin", settings: admin),
        Section(name: "log", settings: log), Section(name: "template", isOptional: true, isList: true, settings: template),
        Section(name: "containers", isOptional: true, settings: containers),
        Section(name: "consul", settings: ServiceSettings.node + consul),
        Section(name: "telemetry.prometheus", isOptional: true, settings: metrics),
        Section(name: tracingSection, isOptional: true, settings: tracing),
        Section(name: "troubles", settings: health),
    ]

    static let all = sections.flatMap(\.settings)

    /// The headings of the sections with changes that require a restart.
    static func sections(changedFrom running: AgentConfiguration, to new: AgentConfiguration) -> [String] {
        sections.filter { section in
            let isComparedWhole = section.isList || section.name == "api.pg" || section.name == tracingSection
            let paths = isComparedWhole ? [KnownKeys.parts(section.name)] : section.settings.filter { !$0.isReloaded }.map(\.path)
            return paths.contains { running.given[$0] != new.given[$0] }
        }.map(\.heading)
    }

    /// Keys that older releases did not validate. An invalid value is only a warning, except in Corrosion's dialect.
    static let lenient = Set((reaper + syncPauses).map(\.key) + ["gossip.client_addr", "telemetry.prometheus.bind_addr"])

    private static let database: [Setting] = [
        Setting(
            "db.path", required: true, "\"/var/lib/patina/state.db\"",
            "the database file. It and its directory are created if missing. An [existing SQLite "
                + "database](../guides/existing-databases.md) is adopted"),
        Setting(
            "db.schema_paths", "[]",
            "schema files, or directories whose `.sql` files are read in order of name; hidden files are skipped"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let paths = try reader.strings(key) { new.database.schemaPaths = paths }
        },
        Setting(
            "db.allow_destructive_schema", ours: true, "false",
            "if `true`, [schema files](../guides/schema-files.md) may drop tables and drop or change columns, at startup and on "
                + "every reload. That data is lost on this node"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let isAllowed = try reader.boolean(key) { new.database.allowDestructiveSchema = isAllowed }
        },
        Setting(
            "db.cache_size_kib", "-1048576", fallback: "`-1048576`, or an eighth of the memory if that is less",
            "the page cache of the write connection: KiB if negative, 4 KiB pages if positive"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let size = try reader.integer(key, nearestIn: -1_073_741_824...268_435_456, least: .min, &new.warnings) else { return }
            // SQLite's convention.
            new.database.cacheKiB = Int(size < 0 ? -size : size * 4)
        },
        Setting(
            "db.synchronous", ours: true, "\"full\"",
            "with `\"full\"`, an acknowledged write survives a power loss, at the cost of one fsync per commit, which "
                + "concurrent transactions share. With `\"normal\"`, it survives only a process crash: a power loss rolls back the "
                + "newest writes, and those that no other node has received are lost"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let synchronous: Synchronous = try reader.choice(key) { new.database.store.synchronous = synchronous }
        },
        Setting(
            "db.local_keys", ours: true, "[]",
            "tables in which a row inserted without a key gets 1, 2, 3…, as in plain SQLite. Use it only if a single node "
                + "inserts into the table. Other tables get large keys that are unique across nodes "
                + "([merging](../internals/merging.md))"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let tables = try reader.strings(key) { new.database.store.localKeys = tables }
        },
        Setting(
            "db.latest_write_wins", ours: true, "[]",
            "tables in which the [latest write wins](../getting-started/consistency.md#latest-write-wins) a conflict, instead of the cell "
                + "that was changed more often. Every node that writes to the table needs this setting"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let tables = try reader.strings(key) { new.database.store.latestWriteWins = tables }
        },
        Setting(
            "db.subscriptions_path", "\"/var/lib/patina/subscriptions\"", fallback: "next to the database",
            "the directory for the change log of [subscriptions](../internals/runtime.md#subscriptions)"
        ) { (reader, key, new) throws(ConfigurationError) in new.database.subscriptionsPath = try reader.string(key) },
        Setting(
            "db.change_history_mb", ours: true, "64",
            "how much history to keep for the change feed (`GET /v1/changes`), 1 to 65536"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let size = try reader.integer(key, in: 1...65_536) { new.database.store.historyBytes = Int(size) << 20 }
        },
        Setting(
            "db.write_log", ours: true, "\"30d\"", fallback: "none",
            "how long the [write log](token-rights.md#write-log) `__patina_writes` records which token wrote what"
        ) { (reader, key, new) throws(ConfigurationError) in new.database.store.writeLog = try reader.retention(key) },
        Setting(
            "db.tombstone_retention_secs", ours: true, "2592000", fallback: "none",
            "the age at which [tombstones](../internals/merging.md#tombstones) are garbage-collected: at least 3600, and the same on "
                + "all nodes. No node may be partitioned for more than half of it. Without it, tombstones are kept forever. It does "
                + "not apply to `reaper.tables`"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: 3_600...3_153_600_000) {
                new.database.store.tombstoneRetention = .seconds(seconds)
            }
        },
    ]

    private static let api: [Setting] = [
        Setting(
            "api.bind_addr", aliases: ["addr"], sampled: true, "\"127.0.0.1:8080\"", fallback: "**required** without `uds_path`",
            "the address of the HTTP API, or an array of addresses"),
        Setting(
            "api.uds_path", ours: true, "\"/run/patina/api.sock\"", fallback: "none",
            "a Unix socket for the same API, always without TLS. Its mode is 0660, so the agent's group can use it"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.socketPath = try reader.string(key) },
        Setting(
            "api.authorization", aliases: ["authz"], "{ bearer-token = \"a long random string\" }", fallback: "none",
            "a table with the key `bearer-token` (alias `bearer`): the shared token, which every request must present"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard reader.has(key) else { return }
            guard let token = try reader.string("\(key).bearer-token") else {
                throw reader.missing("\(key).bearer-token", example: "bearer-token = \"a long random string\"")
            }
            new.api.bearerToken = token
        },
        Setting(
            "api.tokens_file", ours: true, "\"/etc/patina/tokens.toml\"", fallback: "none",
            "a file of [named tokens](../guides/security.md) with per-table rights. Every request must then present one of "
                + "them, or the token of `authorization`. `patina reload` reloads the file"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.tokensFile = try reader.string(key) },
        Setting(
            "api.require_token", ours: true, "true", fallback: "`true` with `authorization` or `tokens_file`",
            "whether every request must present a token, such as a [cluster token](../guides/security.md#cluster-tokens). `false` "
                + "declares that this API is open on purpose, so that other hosts do not report it"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.api.requireToken = try reader.boolean(key)
            guard new.api.requireToken == false, new.api.demandsToken else { return }
            throw reader.unusable(key, "it cannot be false while api.authorization or api.tokens_file is set: remove one or the other")
        },
        Setting(
            "api.endpoint_name", "\"a name\"", fallback: "none", "a request that names a different endpoint gets status 421"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.endpointName = try reader.string(key) },
        Setting(
            "api.allowed_origins", ours: true, "[]",
            "browser origins, such as `\"https://status.example.com\"`, that may read but not write; `\"*\"` for all ([HTTP "
                + "API](http-api.md#browsers-and-cors))"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.allowedOrigins = try reader.origins(key) ?? [] },
        Setting(
            "api.writing_origins", ours: true, "[]", "browser origins that may read and run transactions; `\"*\"` for all"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.writingOrigins = try reader.origins(key) },
        Setting(
            "api.allowed_hosts", ours: true, "[]",
            "host names, such as `\"db.example.com\"`, that a local proxy uses for the HTTP and Consul APIs; `\"*\"` for all. "
                + "Without a token, loopback requests are otherwise accepted only for IP addresses, names without a dot such as "
                + "`localhost`, and this host's name ([HTTP API](http-api.md#browsers-and-cors))"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.allowedHosts = try reader.hosts(key) ?? [] },
        Setting(
            "api.cluster_page", ours: true, "false",
            "serve the [cluster page](../guides/cluster-status.md) at `/cluster`, and its data at `/v1/cluster`"
        ) { (reader, key, new) throws(ConfigurationError) in new.api.hasClusterPage = try reader.boolean(key) ?? false },
        Setting(
            "api.max_body_bytes", ours: true, "67108864",
            "the maximum size of a request body, 1024 to 17179869184. Larger bodies get status 413. Unless this key is raised, "
                + "so do bodies over a quarter of `perf.memory_mb`"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let bytes = try reader.integer(key, in: 1_024...17_179_869_184) { new.api.maximumBodyBytes = Int(bytes) }
        },
    ]

    /// Read together: `AgentConfiguration.TLS`.
    private static let apiTLS: [Setting] = [
        Setting("api.tls.cert_file", ours: true, required: true, "\"/etc/patina/server_cert.pem\"", "the server certificate (PEM)"),
        Setting("api.tls.key_file", ours: true, required: true, "\"/etc/patina/server_key.pem\"", "its private key (PEM)"),
        Setting(
            "api.tls.ca_file", ours: true, "\"/etc/patina/ca_cert.pem\"", fallback: "none",
            "the CA that must have issued any client certificate that is presented. The command line also uses it to verify "
                + "the server, and otherwise uses the system's CAs"),
        Setting("api.tls.verify_client", ours: true, "false", "if `true`, clients must present a certificate (mTLS); requires `ca_file`"),
    ]

    private static let gossip: [Setting] = [
        Setting("gossip.bind_addr", aliases: ["addr"], required: true, "\"10.0.0.1:4001\"", "the UDP address for gossip"),
        Setting(
            "gossip.external_addr", reloaded: true, "\"203.0.113.1:4001\"", fallback: "the bound address",
            "the address to advertise to other nodes"
        ) { (reader, key, new) throws(ConfigurationError) in new.gossip.external = try reader.address(key) },
        Setting(
            "gossip.client_addr", "\"10.0.0.1:0\"", fallback: "the bound address",
            "the source address of outgoing connections; port 0 for any port. It accepts no connections"
        ) { (reader, key, new) throws(ConfigurationError) in new.gossip.source = try reader.address(key) },
        Setting(
            "gossip.bootstrap", "[]",
            "the peers to join through, as `host:port` or `address:port`; the port defaults to 4001. `host:port@10.0.0.53` "
                + "resolves the name with that DNS server, and `@[fd00::53]:5353` selects another port"
        ) { (reader, key, new) throws(ConfigurationError) in
            // Scripts that join an empty list of peers produce an empty entry.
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
            "if `true`, peers are not verified. It is required without `[gossip.tls]`, and an error with it"),
        Setting(
            "gossip.cluster_id", ours: true, "0",
            "0 to 65535; nodes with different IDs ignore each other. Two clusters with the same ID merge as soon as one node learns of both"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let cluster = try reader.integer(key, in: 0...65_535) { new.gossip.cluster = UInt16(cluster) }
        },
        Setting(
            "gossip.member_id", "7", fallback: "none",
            "0 to 65535; subdivides a cluster. Nodes with a different member ID, or none, are ignored"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let number = try reader.integer(key, in: 0...Int64.max, documented: 0...65_535) else { return }
            // Truncate as Corrosion does, so that existing groups stay together.
            let member = UInt16(truncatingIfNeeded: number)
            if member != number { new.warnings.append("\(key) is \(number), and is treated as \(member): only its low 16 bits are used") }
            new.gossip.member = member
        },
        Setting(
            "gossip.region", ours: true, "\"ams\"", fallback: "none",
            "this host's region, at most \(MemberAttributes.textLimit) bytes. It is advertised to all nodes"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.gossip.region = try reader.name(key, atMost: MemberAttributes.textLimit)
        },
        Setting(
            "gossip.host_name", ours: true, "\"host-1\"", fallback: "the system's host name",
            "the host name to advertise to other nodes, at most \(MemberAttributes.textLimit) bytes"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.gossip.hostName = try reader.name(key, atMost: MemberAttributes.textLimit)
        },
        Setting(
            "gossip.idle_timeout_secs", "30",
            "a connection that receives nothing for this long is closed, 1 to 86400; 0 selects the maximum"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let seconds = try reader.duration(key, nearestIn: 0...86_400, &new.warnings) else { return }
            new.gossip.idleTimeout = .seconds(seconds == 0 ? 86_400 : seconds)
        },
        Setting(
            "gossip.idle_connections", ours: true, "2048",
            "how many idle [connections](../../Sources/Runtime/transport.md) to keep, in addition to those of broadcast, 0 to 40000"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let count = try reader.integer(key, in: 0...40_000) { new.gossip.idleConnections = Int(count) }
        },
        Setting(
            "gossip.max_mtu", "1400", fallback: "discovered", "the maximum UDP payload in bytes, 1200 to 65000"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.gossip.maximumMTU = try reader.integer(key, nearestIn: 1_200...65_000, least: 1_200, &new.warnings).map { Int($0) }
        },
        Setting(
            "gossip.disable_gso", "false", "disable generic segmentation offload, and pass each packet to the kernel separately"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let isDisabled = try reader.boolean(key) { new.gossip.disableSegmentationOffload = isDisabled }
        },
        Setting(
            "gossip.copy_above_mb", ours: true, "8",
            "a node that has fetched this much to catch up, and still lacks as much again, may switch to a [snapshot "
                + "transfer](../internals/anti-entropy.md#snapshot-transfer). `0` disables both sending and receiving snapshots"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let size = try reader.integer(key, in: 0...1_048_576) { new.gossip.copyBytes = Int(size) << 20 }
        },
    ]

    /// Read together: `AgentConfiguration.templates`.
    private static let template: [Setting] = [
        Setting(
            "template.source", ours: true, required: true, "\"/etc/patina/upstreams.conf.rhai\"", "the [template](../guides/templates.md)"),
        Setting(
            "template.destination", ours: true, required: true, "\"/etc/nginx/conf.d/upstreams.conf\"",
            "the output file, which is rendered again whenever its data changes"),
        Setting(
            "template.command", ours: true, "\"nginx -s reload\"", fallback: "none",
            "a command to run after each change of the file, without a shell, as the agent's user"),
        Setting(
            "template.token_name", ours: true, "\"nginx\"", fallback: "none (full read access)",
            "the name of a [token](../guides/security.md) whose rights the template gets"),
        Setting(
            "template.limits", ours: true, "{ operations = 100000000 }", fallback: "see [templates](../guides/templates.md)",
            "the resource limits of one rendering"),
    ]

    private static let consul: [Setting] = [
        Setting(
            "consul.create_tables", ours: true, "true",
            "if `false`, `[api.consul]` and `[api.dns]` do not create the service tables at the start; the first write does"
        ) { (reader, key, new) throws(ConfigurationError) in new.services.createsTables = try reader.boolean(key) ?? true },
        Setting(
            "consul.sync", ours: true, "false",
            "if `true`, the agent [syncs the services](../guides/service-discovery.md) of the local Consul agent, like `patina consul sync`"
        ) { (reader, key, new) throws(ConfigurationError) in new.consul.isCopied = try reader.boolean(key) ?? false },
        Setting(
            "consul.critical_after_secs", ours: true, "30",
            "seconds that the Consul agent may be unreadable before the sync marks this host as critical, up to 86400; 0 for never"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: 0...86_400) { new.consul.criticalAfter = seconds == 0 ? nil : .seconds(seconds) }
        },
        Setting(
            "consul.datacenter", ours: true, "\"dc1\"",
            "the datacenter name that `[api.consul]` and `[api.dns]` report"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let name = try reader.label(key) { new.services.dnsSettings.datacenter = name }
        },
        Setting(
            "consul.client.address", aliases: ["addr"], "\"127.0.0.1:8501\"",
            "the address of the Consul agent, such as `localhost:8500`. Consul's own default port is 8500"
        ) { (reader, key, new) throws(ConfigurationError) in if let place = try reader.place(key) { new.consul.address = place } },
        Setting(
            "consul.client.token", ours: true, "\"a token\"", fallback: "none", "the ACL token, if Consul requires one"
        ) { (reader, key, new) throws(ConfigurationError) in new.consul.token = try reader.string(key) },
        Setting(
            "consul.client.tls.ca_file", "\"/etc/consul/ca.pem\"", fallback: "none",
            "the CA of Consul's certificate. Setting any key of `tls` enables HTTPS"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard reader.has("consul.client.tls") else { return }
            new.consul.tls = TLSOptions(
                authority: try reader.string(key), certificate: try reader.string("consul.client.tls.cert_file"),
                key: try reader.string("consul.client.tls.key_file"))
        },
        Setting(
            "consul.client.tls.cert_file", "\"/etc/consul/client.pem\"", fallback: "none", "the client certificate to present to Consul"),
        Setting("consul.client.tls.key_file", "\"/etc/consul/client-key.pem\"", fallback: "none", "its private key"),
    ]

    /// Read together: `AgentConfiguration.security`.
    private static let tls: [Setting] = [
        Setting(
            "gossip.tls.cert_file", required: true, "\"/etc/patina/server_cert.pem\"",
            "the node's certificate (PEM), presented on incoming and outgoing connections"),
        Setting("gossip.tls.key_file", required: true, "\"/etc/patina/server_key.pem\"", "its private key (PEM)"),
        Setting(
            "gossip.tls.ca_file", sampled: true, "\"/etc/patina/ca_cert.pem\"", fallback: "none",
            "the CA that members' certificates must come from. The system's CAs are not used"),
        Setting(
            "gossip.tls.verify_client", ours: true, "true",
            "if `false`, connecting peers need no certificate, so anyone who can reach the port can read and write. The agent "
                + "warns about this at every start"),
        Setting("gossip.tls.insecure", "false", "must be `true` if there is no `ca_file`; peers are then not verified"),
        Setting(
            "gossip.tls.client.cert_file", "\"/etc/patina/client_cert.pem\"", fallback: "`cert_file` above",
            "a separate certificate for outgoing connections; requires `ca_file`"),
        Setting("gossip.tls.client.key_file", "\"/etc/patina/client_key.pem\"", fallback: "`key_file` above", "its private key"),
    ]

    private static let performance: [Setting] = [
        Setting(
            "perf.available_mb", ours: true, "1024", fallback: "the limit of the machine, the agent's cgroups and `ulimit`",
            "the agent's total memory budget, 64 to 16777216, for hosts that it shares with other processes. It determines the "
                + "defaults of `memory_mb` and `db.cache_size_kib`, and the limits for readers and slow clients"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let megabytes = try reader.integer(key, in: 64...16_777_216) { new.availableBytes = Int(megabytes) << 20 }
        },
        Setting(
            "perf.largest_transaction", ours: true, "1000000",
            "the maximum number of rows that one transaction may change, 1000 to 100000000. A larger one is rejected, with "
                + "advice on splitting it. Each row counts 48 bytes plus its values against `memory_mb`"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let rows = try reader.integer(key, in: 1_000...100_000_000) { new.database.store.largestTransaction = Int(rows) }
        },
        Setting(
            "perf.memory_mb", ours: true, "256", fallback: "`256`, or a quarter of the memory if that is less",
            "the memory for all requests together, 16 to 1048576. Half is for queries (sorts, aggregates, values) and a "
                + "quarter for request bodies. Requests over the limit wait or get status 503, and a body larger than its quarter "
                + "gets 413. A transaction whose changes exceed the whole amount is rejected"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let megabytes = try reader.integer(key, in: 16...1_048_576) { new.requestBytes = Int(megabytes) << 20 }
        },
        Setting(
            "perf.temporary_mb", ours: true, "4096",
            "the limit for the temporary files of all statements, such as sorts that do not fit in memory, 16 to 16777216. "
                + "They never use more disk space than they leave free. A statement over the limit gets status 503"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let megabytes = try reader.integer(key, in: 16...16_777_216) { new.temporaryBytes = Int(megabytes) << 20 }
        },
        Setting(
            "perf.sql_tx_timeout", "60",
            "how many seconds a transaction may block other writes and merges before it is rolled back, whatever its own "
                + "timeout, 0 to 86400; 0 for no limit"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, nearestIn: 0...86_400, &new.warnings) {
                new.database.writer.turn = seconds == 0 ? nil : .seconds(seconds)
            }
        },
        Setting(
            "perf.shutdown_timeout", ours: true, "5",
            "how many seconds a graceful stop may take, 5 to 3600. The agent waits for all but 1.5 of them while its own writes are "
                + "still reaching a peer"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: 5...3_600) { new.shutdownTimeout = .seconds(seconds) }
        },
        Setting(
            "perf.wal_threshold_mb", "64", fallback: "`64` (Corrosion: 5120)",
            "the size to which the WAL file is truncated when it is reset, 1 to 1048576. At four times this size the agent "
                + "warns: either a long read is blocking checkpoints, or writes exceed the disk's speed and are throttled. At "
                + "sixteen times, queries that block checkpoints are cancelled"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let megabytes = try reader.integer(key, nearestIn: 1...1_048_576, &new.warnings) else { return }
            new.database.store.logBytes = megabytes << 20
        },
    ]

    private static let admin: [Setting] = [
        Setting(
            "admin.uds_path", aliases: ["path"], "\"\(AgentConfiguration.Admin.defaultSocketPath)\"",
            "the admin socket, which commands such as `patina status` use. Its mode is 0600, and its directory is created. "
                + "Without this key, an agent that may not create the default socket uses `db.path` followed by `-admin.sock`, and "
                + "commands find it there"
        ) { (reader, key, new) throws(ConfigurationError) in if let path = try reader.string(key) { new.admin.socketPath = path } }
    ]

    private static let log: [Setting] = [
        Setting(
            "log.format", "\"plaintext\"", "or `\"json\"` for one object per line. The log goes to standard error"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let format: AgentLog.Format = try reader.choice(key) { new.log.format = format }
        },
        Setting(
            "log.colors", "true", "use colors if standard error is a terminal"
        ) { (reader, key, new) throws(ConfigurationError) in if let colors = try reader.boolean(key) { new.log.colors = colors } },
    ]
}
