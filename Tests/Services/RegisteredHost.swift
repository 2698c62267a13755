import PatinaIO
import PatinaJSON
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization
import TestSupport
import Testing

@testable import PatinaDiscovery
@testable import PatinaHost
@testable import PatinaServices

/// A registry on the tables of a real store.
struct RegisteredHost {
    let registry: ServiceRegistry
    let tables: Tables
    let backend: ScriptedBackend
    /// What the registry has last said about its checks.
    let reported = Monitor<OwnChecks?>(nil)

    /// A store that one caller after the other uses. Unchecked because the lock is what makes it so.
    final class Tables: @unchecked Sendable {
        private let lock = Mutex(())
        private let store: Store
        private let reader: StoreReader
        private var hosts: [ActorID: ServiceHost] = [:]
        /// Refuses transactions.
        var isBroken = false
        /// Called before a transaction.
        var before: (@Sendable ([Statement]) async -> Void)?

        init(isEmpty: Bool) throws {
            var options = StoreOptions()
            options.simulated = true
            options.builtIn = BuiltInTables(later: [BuiltInTable.details.file])
            store = try Store(.memory(name: StoreLocation.uniqueName("registry")), options: options)
            if !isEmpty { _ = try store.applySchema([SchemaFile(path: "schema.sql", text: ServiceTables.schema)]) }
            reader = try store.makeReader()
        }

        deinit {
            reader.close()
            store.close()
        }

        func transact(_ statements: [Statement]) throws(StoreError) -> TransactionOutcome {
            try lock.withLock { (_) throws(StoreError) in
                if isBroken { throw .busy(message: "the disk is full") }
                var next: SharedTransaction? = SharedTransaction(statements)
                return try store.transactTogether { next.take() }[0].get()
            }
        }

        func apply(_ files: [SchemaFile]) throws(StoreError) -> SchemaReport {
            try lock.withLock { (_) throws(StoreError) in try store.applySchema(files) }
        }

        /// What the node knows of a member.
        func show(_ actor: ActorID, host: String, address: String, _ state: Member.State = .alive) throws {
            let record = MemberRecord(actor: actor, address: try #require(Address(address)), generation: 1)
            let row = MemberChanges.Row(record: record, state: state, attributes: .init(host: host), roundTripClass: nil)
            try lock.withLock { _ in
                try store.show(MemberChanges(rows: [row]))
                let standing: HostStanding = state.isPresent ? .trusted : state == .left ? .gone : .failed
                hosts[actor] = ServiceHost(record: record, name: host, state: state, since: .zero, standing: standing)
            }
        }

        /// The protocol's view of the members that were shown.
        var members: [Member] {
            lock.withLock { _ in
                hosts.values.map { Member(record: $0.record, incarnation: 0, state: $0.state, attributes: .init(host: $0.name)) }
            }
        }

        func rows(_ statement: Statement) throws(StoreError) -> [[Value]] {
            try lock.withLock { (_) throws(StoreError) in
                let cursor = try reader.prepare(statement)
                defer { cursor.finish() }
                var rows: [[Value]] = []
                while let row = try cursor.next() { rows.append(row) }
                return rows
            }
        }

        /// All rows, as the feed loads them.
        func catalogueUpdate() throws -> CatalogueUpdate {
            var update = CatalogueUpdate(isComplete: true)
            for table in [CatalogueTable.nodes, .checks, .services] {
                let query = "SELECT \(table.columns.joined(separator: ", ")) FROM \(table.rawValue)"
                for row in try rows(Statement(query)) { update.set(row, of: table) }
            }
            for row in (try? rows(Statement("SELECT * FROM consul_details"))) ?? [] { update.setDetails(row) }
            update.setMembers(lock.withLock { _ in Array(hosts.values) })
            return update
        }

        /// As texts.
        func texts(_ sql: String) throws -> [[String]] {
            try rows(Statement(sql)).map { $0.map(\.name) }
        }
    }

    /// - Parameter hasTables: else the first service makes them.
    init(
        path: String, host: String = "h", tables: Tables? = nil, hasTables: Bool = true, syncsConsul: Bool = false,
        rounds: ServiceRegistry.Rounds = .init(absence: .zero), members: [Member] = [],
        now: @escaping @Sendable () -> Instant = { .now }, wallClock: @escaping @Sendable () -> Int64 = { 1 }
    ) throws {
        let tables = try tables ?? Tables(isEmpty: !hasTables)
        self.tables = tables
        var backend = ScriptedBackend()
        backend.knownMembers = members
        backend.onHosts = { tables.members }
        backend.onTransact = { (statements, _) async throws(StoreError) in
            await tables.before?(statements)
            return try tables.transact(statements)
        }
        backend.onReload = { (files) async throws(StoreError) in try tables.apply(files) }
        backend.onQuery = { (statement, _) async throws(StoreError) in
            let rows = try tables.rows(statement)
            return rows.isEmpty ? ScriptedBackend.rows(columns: []) : ScriptedBackend.rows(columns: [], rows)
        }
        self.backend = backend
        var node = NodeDiscoveryHost(backend, host: host, logger: .silent) { [reported] checks in reported.withLock { $0 = checks } }
        (node.clock, node.wallClock) = (now, wallClock)
        registry = ServiceRegistry(node, host: host, files: .init(path: path), syncsConsul: syncsConsul, rounds: rounds)
    }

    func register(_ json: String, for registrar: ServiceRegistry.Registrar = .caller, replacesChecks: Bool = false) async throws {
        let definition = try ServiceDefinition(try JSONValue(json: Array(json.utf8)))
        try await registry.register(definition, for: registrar, replacesChecks: replacesChecks)
    }

    /// Id, status and output of each check.
    func checks() throws -> [[String]] { try tables.texts("SELECT id, status, output FROM consul_checks ORDER BY id") }

    /// The last version that was written, by which others learn that something is new.
    func version() throws -> String { try tables.texts("SELECT coalesce(max(db_version), 0) FROM crsql_changes")[0][0] }
}

extension ServiceRegistry.Files {
    init(path: String) { self.init(definitions: AgentFile(path), times: AgentFile(path + "-times")) }
}

/// Gives a test a path of its own for definitions.
func withDefinitions(_ body: (String) async throws -> Void) async throws {
    let folder = try Files.makeTemporaryDirectory(prefix: "patina-services-")
    defer { try? Files.remove(folder) }
    try await body("\(folder)/services")
}
