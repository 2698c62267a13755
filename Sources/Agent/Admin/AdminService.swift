import PatinaAccess
import PatinaJSON
import PatinaLogging
import PatinaProtocol
import PatinaServices
import PatinaStore
import PatinaWeb

/// Carries out the commands of the admin socket. Each yields any number of frames, the last of which says how it went.
struct AdminService: Sendable {
    let backend: any AgentBackend
    /// What is registered at this host; nil: nothing can be.
    var registry: ServiceRegistry?
    let log: AgentLog
    /// `db.schema_paths`
    let schemaPaths: [String]
    /// `db.allow_destructive_schema`
    let allowDestructiveSchema: Bool
    let cluster: UInt16
    /// `gossip.member_id`: that of every member that this agent knows.
    var member: UInt16?
    var certificates: CertificateKeeper?
    var configuration: ConfigurationReload?

    func answer(_ frame: [UInt8]) async -> [AdminResponse] {
        do throws(AdminCommand.Malformed) {
            return await answer(try AdminCommand(json: frame))
        } catch {
            return [.failure(error.description)]
        }
    }

    func answer(_ command: AdminCommand) async -> [AdminResponse] {
        switch command {
        case .ping:
            return [.success]
        case .speak, .allMembers, .setClusterID, .reconcileGaps, .processBufferedChanges, .actorVersion, .subscriptions, .subscription,
            .treeStatistics, .reloadDictionaries:
            return [.failure("the command is not supported in this version")]
        case .reload(let allowDestructive):
            defer { configuration?.finish() }
            let notes = await configuration?.apply() ?? []
            return await notes + reloadCertificates(reload(allowDestructive: allowDestructive || allowDestructiveSchema))
        case .members:
            return await backend.members().filter { $0.state.isPresent }.map { .json(describe($0)) } + [.success]
        case .membershipStates:
            return await backend.members().map { .json(describeState($0)) } + [.success]
        case .rejoin:
            let notes = await configuration?.apply() ?? []
            await backend.rejoin()
            return notes + [.log(level: "info", message: "joining the cluster again under a new generation"), .success]
        case .reconnect:
            await backend.closeConnections()
            return [.log(level: "info", message: "all connections to other nodes are closed; new ones follow"), .success]
        case .audit(let begin):
            if begin { await backend.beginAudit() }
            guard let status = await backend.status() else { return [.failure("the node is shutting down")] }
            return [.json(describeAudit(status)), .success]
        case .syncState:
            guard let status = await backend.status() else { return [.failure("the node is shutting down")] }
            return [.json(describe(status)), .success]
        case .checkBookkeeping:
            guard let status = await backend.status() else { return [.failure("the node is shutting down")] }
            let isConsistent = await backend.isBookkeepingConsistent()
            let actors = JSONValue.integer(Int64(status.progress.count))
            let report = JSONValue.members(
                ("ok", .boolean(isConsistent)), ("in_memory_actors", actors), ("db_actors", actors), ("value_mismatch_actors", .array([])),
                ("only_in_memory_actors", .array([])), ("only_in_db_actors", .array([])))
            return [.json(report), isConsistent ? .success : .failure("the node believes in other versions than its database: restart it")]
        case .service(let order): return await perform(order)
        case .table(let order): return await order.answer(by: backend)
        case .snapshot:
            // The socket, which has the connection, sends it itself.
            return [.failure("this agent sends no snapshots")]
        case .setLogFilter(let text):
            do throws(LogFilterError) {
                log.setFilter(try LogFilter(text))
                return [.success]
            } catch {
                return [.failure(error.description)]
            }
        case .resetLogFilter:
            log.resetFilter()
            return [.success]
        }
    }

    private func perform(_ order: ServiceOrder) async -> [AdminResponse] {
        guard let registry else { return [.failure("no services can be registered here")] }
        do throws(RegistryFault) {
            try await order.perform(at: registry)
            return [.success]
        } catch {
            return [.failure(error.description)]
        }
    }

    /// Reads the certificate files again too, however the schema files fared.
    private func reloadCertificates(_ schema: [AdminResponse]) -> [AdminResponse] {
        guard let news = certificates?.reload() else { return schema }
        let notes = news.changes.map { AdminResponse.log(level: "info", message: $0) } + schema
        guard !news.faults.isEmpty else { return notes }
        let message = news.faults.joined(separator: "; ")
        return notes.last == .success ? notes.dropLast() + [.failure(message)] : [.log(level: "error", message: message)] + notes
    }

    private func reload(allowDestructive: Bool) async -> [AdminResponse] {
        let files: [SchemaFile]
        var notes: [AdminResponse] = []
        do throws(AgentError) {
            files = try SchemaFiles.load(schemaPaths) { notes.append(.log(level: "warn", message: $0)) }
        } catch {
            return [.failure(error.description)]
        }
        do throws(StoreError) {
            let report = try await backend.reloadSchema(files, allowDestructive: allowDestructive)
            notes += report.notes.map { .log(level: "warn", message: $0) }
            return notes + [.log(level: "info", message: describe(report, files: files.count)), .success]
        } catch {
            return [.failure(error.description)]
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

    /// The generation stands where Corrosion has the timestamp of its identity: of two, the larger is the newer.
    private func describe(_ member: Member) -> JSONValue {
        .members(
            ("id", .string(member.record.actor.description)),
            (
                "state",
                .members(
                    ("addr", .string("\(member.record.address)")), ("ts", .unsigned(member.record.generation)),
                    ("cluster_id", .integer(Int64(cluster))), ("ring", .null), ("last_sync_ts", .null), ("member_id", memberID))
            ),
            ("rtts", member.roundTrip.map { .array([.real(Double($0.nanoseconds) / 1e6)]) } ?? .null))
    }

    private var memberID: JSONValue { member.map { .integer(Int64($0)) } ?? .null }

    private func describeAudit(_ status: AgentStatus) -> JSONValue {
        let audit = status.audit
        let open = audit.unresolved.map { finding in
            JSONValue.members(
                ("table", .string(finding.table)), ("key", .string(finding.keyText)), ("cause", .string(finding.cause.rawValue)))
        }
        var members = AgentMeasure.audit.map { $0.member(of: status) }
        members.insert(JSONValue.Member("table", .string(audit.table)), at: 2)
        return .object(members + [JSONValue.Member("open", .array(open))])
    }

    private func describeState(_ member: Member) -> JSONValue {
        let state =
            switch member.state {
            case .alive: "Alive"
            case .suspect: "Suspect"
            case .down, .left: "Down"
            }
        return .members(
            (
                "id",
                .members(
                    ("id", .string(member.record.actor.description)), ("addr", .string("\(member.record.address)")),
                    ("ts", .unsigned(member.record.generation)), ("cluster_id", .integer(Int64(cluster))), ("member_id", memberID))
            ),
            ("incarnation", .unsigned(member.incarnation)), ("state", .string(state)))
    }

    /// Which sequence numbers of a partial version are missing is known to the store alone: their list is empty here.
    private func describe(_ status: AgentStatus) -> JSONValue {
        let heads = status.progress.map { JSONValue.Member($0.actor.description, .unsigned($0.head)) }
        let needs = status.progress.filter { !$0.needs.isEmpty }.map { progress in
            JSONValue.Member(
                progress.actor.description,
                .array(progress.needs.ranges.map { .members(("start", .unsigned($0.lowerBound)), ("end", .unsigned($0.upperBound))) }))
        }
        let partials = status.progress.filter { !$0.partials.isEmpty }.map { progress in
            JSONValue.Member(progress.actor.description, .object(progress.partials.map { .init("\($0)", .array([])) }))
        }
        return .members(
            ("actor_id", .string(status.actor.description)), ("heads", .object(heads)), ("need", .object(needs)),
            ("partial_need", .object(partials)), ("last_cleared_ts", .null),
            (AgentMeasure.waitingForSchema.name, AgentMeasure.waitingForSchema.value(status)))
    }
}
