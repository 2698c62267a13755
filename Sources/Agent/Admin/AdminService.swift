import PatinaAccess
import PatinaJSON
import PatinaLogging
import PatinaProtocol
import PatinaServices
import PatinaStore
import PatinaTrust
import PatinaWeb

/// What the admin socket needs of a node.
typealias AdminNode = NodeAccess & SchemaAccess & SurveyAccess

/// Executes the commands of the admin socket. Each yields a sequence of frames, the last of which reports success or failure.
struct AdminService: Sendable {
    let backend: any AdminNode
    /// Nil if services cannot be registered.
    var registry: ServiceRegistry?
    let log: AgentLog
    /// `db.schema_paths`
    let schemaPaths: [String]
    /// `db.allow_destructive_schema`
    let allowDestructiveSchema: Bool
    /// `gossip.member_id`, which all members known to this agent share.
    var member: UInt16?
    /// The configuration has `[gossip.broadcast.plumtree]`. Corrosion reports tree statistics only then.
    var asksForPlumtree = false
    var certificates: CertificateMonitor?
    var ca: CertificateService?
    var joining: JoinService?
    var configuration: ConfigurationReload?
    var tokens: TokenRegistry?
    let tokenEditor = ClusterTokenEditor()

    func answer(_ command: AdminCommand, in dialect: Dialect) async -> [AdminResponse] {
        let frames = await carryOut(command, in: dialect)
        return dialect == .corrosion ? command.corrosionOpening + frames.map(\.withSortedKeys) : frames
    }

    private func carryOut(_ command: AdminCommand, in dialect: Dialect) async -> [AdminResponse] {
        switch command {
        // The connection has already switched its dialect.
        case .ping, .speak: return [.success]
        case .reload(let allowDestructive):
            defer { configuration?.finish() }
            let frames = await reloadTokens {
                let notes = await configuration?.apply() ?? []
                return await notes + reloadCertificates(reload(allowDestructive: allowDestructive || allowDestructiveSchema))
            }
            return conclude(frames, in: dialect, corrosion: "schema reload finished")
        case .members: return await members(in: dialect)
        case .membershipStates: return await membershipStates(in: dialect)
        case .allMembers: return await allMembers()
        case .overview: return await overview()
        case .setClusterID(let cluster): return await setCluster(cluster, in: dialect)
        case .rejoin:
            let notes = await configuration?.apply() ?? []
            await backend.rejoin()
            let frames = notes + [.info("rejoining the cluster under a new generation"), .success]
            return conclude(frames, in: dialect, corrosion: "Rejoined cluster with a renewed identity")
        case .reconnect:
            await backend.closeConnections()
            return [.info("closed all connections to other nodes; they will be reopened"), .success]
        case .audit(let begin):
            if begin { await backend.beginAudit() }
            guard let status = await backend.snapshot() else { return [.shuttingDown] }
            return [.json(describeAudit(status)), .success]
        case .syncState: return await syncState(in: dialect)
        case .checkBookkeeping: return await checkBookkeeping(in: dialect)
        case .reconcileGaps: return await reconcileGaps(in: dialect)
        case .processBufferedChanges(let actor, let version, _): return await mergeBuffered(version, of: actor, in: dialect)
        case .actorVersion(let actor, let number): return await version(number, of: actor, in: dialect)
        case .subscriptions: return await subscriptions()
        case .subscription(let hash, let id): return await subscription(hash: hash, id: id)
        case .treeStatistics: return await treeStatistics(in: dialect)
        case .reloadDictionaries: return await reloadDictionaries(in: dialect)
        case .service(let order): return await perform(order)
        case .host(let order): return await perform(order)
        case .table(let order): return await order.answer(by: backend)
        case .quarantine(let order): return await order.answer(by: backend)
        case .capture(let order): return await order.answer(by: backend)
        case .join(let order): return await order.answer(by: backend, joining)
        case .snapshot:
            // `AdminSocket` streams snapshots itself, if it has a database.
            return [.failure("this agent cannot send snapshots", code: .unavailable)]
        case .setLogFilter(let text):
            do throws(LogFilterError) {
                // Corrosion accepts an empty filter, and then logs only errors.
                let isBlank = dialect == .corrosion && text.allSatisfy { $0 == " " || $0 == "," }
                log.setFilter(isBlank ? LogFilter(level: .error) : try LogFilter(text))
                return conclude([.success], in: dialect, corrosion: "reloaded tracing handle")
            } catch {
                return [.failure(error.description, code: .badRequest)]
            }
        case .resetLogFilter:
            log.resetFilter()
            return conclude([.success], in: dialect, corrosion: "reloaded tracing handle")
        }
    }

    /// In Corrosion's dialect, success is one fixed line and failure has no log lines, so other messages go to the agent's log instead.
    private func conclude(_ frames: [AdminResponse], in dialect: Dialect, corrosion line: String) -> [AdminResponse] {
        guard dialect == .corrosion else { return frames }
        let logger = log.logger(label: "patina.admin")
        for case .log(let level, let message) in frames {
            if level == "info" { logger.notice("\(message)") } else { logger.warning("\(message)") }
        }
        return frames.last == .success ? [.info(line), .success] : frames.suffix(1)
    }

    /// Runs a command and turns a `StoreError` into a failure response.
    func administering(_ body: (any NodeAccess) async throws(StoreError) -> [AdminResponse]) async -> [AdminResponse] {
        do throws(StoreError) {
            return try await body(backend)
        } catch {
            return [error == .closed ? .shuttingDown : .failure(error.description, code: error.code)]
        }
    }

    private func reloadDictionaries(in dialect: Dialect) async -> [AdminResponse] {
        await administering { node in
            do throws(DictionaryError) {
                let count = try await node.reloadDictionaries()
                let line =
                    switch dialect {
                    case .patina: "dictionaries from gossip.compression.dict_dir: \(count)"
                    case .corrosion: "compression dictionary reload finished (\(count) decoder dicts)"
                    }
                return [.info(line), .success]
            } catch {
                let words =
                    switch error {
                    case .directory(let path, let reason, let code):
                        "could not read compression dict dir \(path): \(reason) (os error \(code))"
                    case .file(let name, let directory):
                        "gossip.compression.dict_file `\(name)` not found in \(directory) or is not a valid zstd dictionary"
                    }
                return [
                    .failure(
                        dialect == .corrosion ? words : words + "; the previous dictionaries remain in use", code: .invalidConfiguration)
                ]
            }
        }
    }

    private func perform(_ order: AdminServiceCommand) async -> [AdminResponse] {
        guard let registry else { return [.failure("this agent cannot register services", code: .unavailable)] }
        do throws(RegistryError) {
            try await order.perform(at: registry)
            return [.success]
        } catch {
            return [.failure(error.description, code: .commandFailed)]
        }
    }

    /// Also reloads the certificates, even if the schema reload failed.
    private func reloadCertificates(_ schema: [AdminResponse]) -> [AdminResponse] {
        guard let result = certificates?.reload() else { return schema }
        let notes = result.changes.map { AdminResponse.log(level: "info", message: $0) } + schema
        guard !result.errors.isEmpty else { return notes }
        let message = result.errors.joined(separator: "; ")
        return notes.last == .success
            ? notes.dropLast() + [.failure(message, code: .invalidConfiguration)] : [.log(level: "error", message: message)] + notes
    }

    private func reload(allowDestructive: Bool) async -> [AdminResponse] {
        let files: [SchemaFile]
        var notes: [AdminResponse] = []
        do throws(AgentError) {
            files = try SchemaFiles.load(schemaPaths) { notes.append(.log(level: "warn", message: $0)) }
        } catch {
            return [.failure(error.description, code: .invalidConfiguration)]
        }
        do throws(StoreError) {
            let report = try await backend.reloadSchema(files, allowDestructive: allowDestructive)
            notes += report.notes.map { .log(level: "warn", message: $0) }
            guard !backend.isSchemaShared else {
                return notes + [.info("the schema is shared, so the reload has not changed it"), .success]
            }
            if !files.isEmpty, !report.undeclaredTables.isEmpty {
                let message =
                    "no schema file declares these tables, so a new host cannot apply transactions that wrote them: "
                    + "\(report.undeclaredTables.prefix(UnknownTables.namedLimit).joined(separator: ", ")). Declare them again, or add "
                    + "DROP TABLE IF EXISTS for each and run `patina reload --allow-destructive` on every host"
                notes.append(.log(level: "warn", message: message))
            }
            return notes + [.log(level: "info", message: describe(report, files: files.count)), .success]
        } catch {
            return [.failure(error.description, code: error.code)]
        }
    }

    private func describe(_ report: SchemaReport, files: Int) -> String {
        let parts = [
            ("created tables", report.createdTables), ("adopted tables", report.adoptedTables), ("dropped tables", report.droppedTables),
            ("added columns", report.addedColumns), ("changed columns", report.changedColumns), ("dropped columns", report.droppedColumns),
            ("created indexes", report.createdIndexes), ("dropped indexes", report.droppedIndexes),
            ("changed constraints or order of columns of", report.changedTables),
        ].filter { !$0.1.isEmpty }.map { "\($0.0): \($0.1.joined(separator: ", "))" }
        let changes = parts.isEmpty ? "nothing changed" : parts.joined(separator: "; ")
        return "applied \(files) schema file\(files == 1 ? "" : "s"); \(changes)"
    }

    private func describeAudit(_ status: TelemetrySnapshot) -> JSONValue {
        let audit = status.audit
        let open = audit.unresolved.map { finding in
            JSONValue.members(
                ("table", .string(finding.table)), ("key", .string(finding.keyText)), ("cause", .string(finding.cause.rawValue)))
        }
        var members = StatusMetric.audit.map { $0.member(of: status) }
        members.insert(JSONValue.Member("table", .string(audit.table)), at: 2)
        return .object(members + [JSONValue.Member("open", .array(open))])
    }
}

extension AdminCommand {
    /// The line that Corrosion prints before it runs a command. Scripts strip it unconditionally, so it must be there.
    fileprivate var corrosionOpening: [AdminResponse] {
        switch self {
        case .reload: [.info("reloading schema from configured paths...")]
        case .members: [.log(level: "debug", message: "gathering members")]
        case .membershipStates: [.info("gathering membership state")]
        case .setClusterID(let cluster): [.info("setting new cluster id: \(cluster)")]
        case .syncState: [.info("generating sync...")]
        case .checkBookkeeping: [.info("checking in-memory and DB bookie consistency...")]
        case .reloadDictionaries: [.info("reloading zstd compression dictionaries from configured dict_dir...")]
        case .ping, .speak, .allMembers, .rejoin, .reconnect, .audit, .reconcileGaps, .processBufferedChanges, .actorVersion,
            .overview, .subscriptions,
            .subscription, .treeStatistics, .snapshot, .service, .host, .table, .quarantine, .capture, .join, .setLogFilter,
            .resetLogFilter:
            []
        }
    }
}

extension AdminResponse {
    static let shuttingDown = AdminResponse.failure("the node is shutting down", code: .unavailable)

    /// Refuses a change for the whole cluster, which would seem to succeed but reach no member.
    static let hostWasRemoved = AdminResponse.failure(CAError.hostWasRemoved.description, code: .badRequest)

    static func info(_ message: String) -> AdminResponse { .log(level: "info", message: message) }

    /// Corrosion sorts the keys of its documents.
    fileprivate var withSortedKeys: AdminResponse {
        func sorted(_ value: JSONValue) -> JSONValue {
            switch value {
            case .array(let elements): .array(elements.map(sorted))
            case .object(let members): .object(members.map { JSONValue.Member($0.key, sorted($0.value)) }.sorted { $0.key < $1.key })
            case .null, .boolean, .integer, .unsigned, .real, .string: value
            }
        }
        guard case .json(let document) = self else { return self }
        return .json(sorted(document))
    }
}
