import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaRuntime
import PatinaServices
import PatinaStore

/// Starts a node. Throws `StoreError`, `AgentError` or an error of the runtime.
typealias NodeStarter = @Sendable (AgentConfiguration, Logger) async throws -> any AgentNode

/// Starts a `NodeRuntime`, and maps its errors to the configuration keys that caused them.
let startRuntime: NodeStarter = { configuration, logger in
    let memory = MemoryBudget(configuration)
    logger.info(
        "memory budget",
        metadata: [
            "available": "\(memory.available.bytes >> 20) MiB", "by": "\(memory.available.source)",
            "db.cache_size_kib": "-\(memory.cacheKiB)", "perf.memory_mb": "\(memory.requestBytes >> 20)",
            "followed_results": "\(memory.resultBytes >> 20) MiB",
        ])
    if let warning = memory.warning { logger.warning("\(warning)") }
    QueryMemory.bound(to: memory.queryBytes, largestChange: memory.changeBytes)
    TemporaryFiles.bound(to: configuration.temporaryBytes)
    if case let defects = try SQLiteDefect.present(), !defects.isEmpty {
        let results = defects.map(\.summary).joined(separator: "; ")
        let advice = "Install a Patina package, or build with `make release` on Debian, to get a current SQLite"
        logger.warning("SQLite \(SQLiteLibrary.version) gives wrong results: \(results). \(advice)")
    }
    var runtime = RuntimeConfiguration(
        location: .file(configuration.database.path),
        quic: QUICConfiguration(bind: configuration.gossip.bind, security: QUICSecurity(configuration.gossip.security)))
    runtime.store = configuration.database.store
    runtime.store.builtIn = ServiceTables.builtIn
    runtime.store.latestWriteWins += BuiltInTable.all.filter(\.latestWriteWins).map(\.name)
    runtime.store.sharedSchema = SharedSchemaOptions(isEnabled: configuration.database.isSchemaShared)
    runtime.store.sharedSchema.allowsLocalConstraints = configuration.database.allowsLocalConstraints
    runtime.store.sharedSchema.dropRetention = configuration.database.dropRetention
    runtime.store.sharedSchema.requiresAllHosts = configuration.database.migrationsRequireAllHosts == true
    runtime.followsMigrationRule = configuration.database.migrationsRequireAllHosts == nil
    if let tables = configuration.database.versionTables { runtime.store.sharedSchema.versionTables = tables }
    runtime.store.sharedSchema.host = configuration.gossip.knownName
    // Lets tests reach online rebuilds with a few rows.
    if let rows = Environment.variables["PATINA_SMALL_TABLE_ROWS"].flatMap({ UInt16($0) }) {
        runtime.store.sharedSchema.smallTableRows = Int(rows)
    }
    runtime.writer = configuration.database.writer
    runtime.subscriptionsPath = configuration.database.subscriptionsPath
    runtime.maintenance = configuration.database.maintenance
    runtime.maintenance.logWarningBytes = 4 * runtime.store.logBytes
    runtime.apply(memory)
    // Each reader needs two descriptors, and one more for a sort.
    runtime.readers.connections = max(4, min(runtime.readers.connections, (OpenFiles.spared - 32) / 3))
    runtime.allowDestructiveSchema = configuration.database.allowDestructiveSchema
    let schema = StartupSchema(database: configuration.database, logger: logger)
    runtime.schema = try schema.files()
    runtime.store.takeOver = .logging(to: logger, for: runtime)
    runtime.shutdownTimeout = configuration.shutdownTimeout
    runtime.sync = configuration.gossip.sync
    runtime.healthSettings = configuration.healthSettings
    (runtime.availability, runtime.awaitsPreparation) = (configuration.availability, true)
    let marker = configuration.database.newIdentityFile
    if Files.exists(marker) { runtime.imageExit = configuration.gossip.bootstrap.isEmpty ? .founding : .joining }
    runtime.willStart = { database in
        try? Files.remove(marker)
        IdentityService.noteStart(of: database, configuration)
    }
    runtime.quarantine = Quarantine(
        database: configuration.database.path, templates: configuration.templates.map { ($0.source, $0.destination) }, logger: logger)
    do { runtime.quic.managed = try CertificateStore(configuration)?.credentialsAtStart() ?? ManagedCredentials() } catch {
        throw AgentError.configuration(key: "gossip.tls", reason: "\(error)")
    }
    CertificateStore(configuration)?.describeCluster(in: &runtime)
    let denials = DenialFile.path(database: configuration.database.path)
    do { runtime.denials = try DenialFile(path: denials) } catch {
        throw AgentError.database(
            path: configuration.database.path,
            reason: "cannot read \(denials): \(error). Move that file away, and the agent rebuilds it from its database and its peers")
    }
    runtime.quic.source = configuration.gossip.source
    runtime.quic.idleTimeout = configuration.gossip.idleTimeout
    runtime.quic.idleConnections = configuration.gossip.idleConnections
    runtime.quic.maximumMTU = configuration.gossip.maximumMTU
    runtime.quic.disableSegmentationOffload = configuration.gossip.disableSegmentationOffload
    runtime.compression = configuration.gossip.compression
    runtime.sync.copyBytes = configuration.gossip.copyBytes
    runtime.advertised = configuration.gossip.external
    runtime.bootstrap = configuration.gossip.bootstrap
    runtime.cluster = configuration.gossip.cluster
    runtime.build = configuration.build
    runtime.tracer = configuration.makeTracer()
    runtime.member = configuration.gossip.member
    runtime.hasCorrosionForms = Dialect.current == .corrosion
    runtime.attributes = MemberAttributes(host: configuration.gossip.hostName ?? Environment.hostName, region: configuration.gossip.region)
    if !configuration.api.isGuarded, configuration.api.requireToken == nil {
        runtime.attributes = runtime.attributes.with(features: .openAPI)
    }
    if configuration.gossip.bootstrap.isEmpty { runtime.attributes = runtime.attributes.with(features: .founder) }
    if configuration.isEphemeral { runtime.attributes = runtime.attributes.markedEphemeral() }
    runtime.membership.forgetDownAfter = configuration.forgetAfter
    runtime.membership.forgetLeftAfter = min(runtime.membership.forgetLeftAfter, configuration.forgetAfter)
    runtime.recording = configuration.recording.map(RecordingConfiguration.init)
    if let file = configuration.protocolSettingsFile { try runtime.apply(ProtocolSettings(file: file)) }
    if let file = configuration.clockOffsetFile { runtime.store.wallClock = try OffsetClock(file: file).wallClock }
    do {
        try configuration.database.makeDirectory(logger)
        let spare = DiskBallast(database: configuration.database.path)
        return try await spare.start(logger) { [runtime] in try await schema.start(runtime) }
    } catch let error as StoreError {
        switch error {
        case .schema, .refusedSchema: throw AgentError.schema(reason: error.description)
        case .sqlite, .corrupt, .notReadOnly, .statementRefused, .parameter, .tooLarge, .interrupted, .busy, .closed:
            throw AgentError.database(path: configuration.database.path, reason: error.description)
        }
    } catch let error as QUICError {
        switch error {
        case .bind(let address, let reason):
            let key = address == configuration.gossip.bind ? "gossip.bind_addr" : "gossip.client_addr"
            throw AgentError.cannotListen(key: key, address: "\(address)", reason: reason)
        case .file: throw AgentError.configuration(key: "gossip.tls", reason: error.description)
        case .configuration, .library: throw AgentError.configuration(key: "gossip", reason: error.description)
        }
    } catch let error as RuntimeError {
        switch error {
        case .bootstrap: throw AgentError.configuration(key: "gossip.bootstrap", reason: error.description)
        case .configuration: throw AgentError.configuration(key: "configuration", reason: error.description)
        case .recording: throw AgentError.configuration(key: "--record", reason: error.description)
        }
    }
}

extension AgentConfiguration.Database {
    /// An empty file that `init` leaves beside a database that it has found. See `Store.leaveImage`.
    var newIdentityFile: String { path + "-new-identity" }

    /// Creates the directory for the agent's user and group. This is logged, because an unmounted disk looks the same as a first start.
    fileprivate func makeDirectory(_ logger: Logger) throws(AgentError) {
        guard let directory = Files.parent(of: path), !Files.isDirectory(directory) else { return }
        do throws(SystemError) { try Files.makeDirectory(directory, mode: 0o750) } catch {
            throw .database(
                path: path,
                reason: "cannot create the directory \(directory): \(error.reason); create it and make the agent's user its owner")
        }
        logger.notice("created the database directory", metadata: ["path": directory])
    }
}

extension RuntimeConfiguration {
    fileprivate mutating func apply(_ settings: ProtocolSettings) {
        membership = settings.membership
        broadcast = settings.broadcast
        sync = settings.sync
        limits = settings.limits
    }
}

extension ProtocolSettings {
    /// - Throws: `AgentError` if the file is unreadable or malformed.
    fileprivate init(file: String) throws(AgentError) {
        guard let bytes = try? Files.read(file) else {
            throw .configuration(key: "--protocol-settings-file", reason: "\(file) cannot be read")
        }
        do {
            try self.init(bytes: bytes)
        } catch {
            throw .configuration(key: "--protocol-settings-file", reason: "\(file): \(error)")
        }
    }
}

extension RecordingConfiguration {
    fileprivate init(_ recording: AgentConfiguration.Recording) {
        self.init(directory: recording.directory, build: recording.build)
        if let limitBytes = recording.limitBytes { self.limitBytes = limitBytes }
        if recording.keepsDigestsOnly { detail = .digest }
    }
}

extension QUICSecurity {
    init(_ security: AgentConfiguration.Security) {
        switch security {
        case .plaintext:
            self = .plaintext
        case .server(let pair, let ca):
            self = .serverTLS(certificate: pair.certificate, key: pair.key, ca: ca)
        case .mutual(let server, let ca, let client):
            self = .mutualTLS(
                certificate: server.certificate, key: server.key, ca: ca,
                client: QUICKeyPair(certificate: client.certificate, key: client.key))
        }
    }
}
