import PatinaHost
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaTasks

/// A `TrustHost` that reaches its node through a controller's context.
final class ControlledTrustHost: ControlledMachine, TrustHost, @unchecked Sendable {
    let actor: ActorID
    let mutant: TrustMutant?
    /// Nil before the controller has started, and after its process has ended.
    private(set) var context: (any ControllerContext)?
    private(set) var server: Server?
    var onAdmission: (PublicKeyID, String) -> Void = { _, _ in }
    private weak var driver: (any TrustDriver)?
    private let statements = AsyncStream<[ClusterRecord]>.makeStream(bufferingPolicy: .bufferingNewest(1))
    private var published: [ClusterRecord]?

    init(_ driver: any TrustDriver, actor: ActorID, crypto: any Cryptography, random: Random, mutant: TrustMutant?) {
        (self.actor, self.mutant) = (actor, mutant)
        self.driver = driver
        super.init(network: driver, crypto: crypto, random: random)
    }

    // MARK: The controller's side

    func begin(_ controller: any Controller, in context: any ControllerContext) {
        guard let driver else { return }
        self.context = context
        tasks.begin(now: { driver.now }, wake: { context.wake(controller, at: $0) })
    }

    func end(cancel: () -> Void) {
        (context, onAdmission) = (nil, { _, _ in })
        tasks.end {
            statements.continuation.finish()
            cancel()
        }
    }

    /// If the records cannot be read, the next call tries again.
    func publishStatements() {
        guard let records = try? clusterRecords(of: .ca), records != published else { return }
        published = records
        statements.continuation.yield(records)
    }

    // MARK: Tasks

    @discardableResult
    func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> { tasks.start(body) }

    func runBlocking<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
        guard await tasks.perform(.blocking {}, in: context) else { throw CancellationError() }
        return try body()
    }

    func log(_ level: HostOutput.Level, _ text: String, metadata: [String: String]) { context?.emit(.log(level, text, metadata: metadata)) }

    // MARK: Members

    var availability: HostView { driver?.availability ?? HostView() }
    var revocations: RevocationList { driver?.revocations ?? RevocationList() }

    func hasCaughtUp() -> Bool { context?.view.isReady == true }
    func members() -> [Member] { context?.node.members ?? [] }

    func directory() -> HostDirectory? {
        guard var hosts = context?.hostStates(), let register = register() else { return nil }
        for index in hosts.indices { hosts[index].isSelf = hosts[index].member.member.record.actor == actor }
        return HostDirectory(hosts: hosts, register: register)
    }

    func register() -> HostRegister? {
        guard let context else { return nil }
        var register = HostRegister()
        register.hosts = context.knownHosts.sortedHosts.filter { $0.record.actor != actor }
        (register.usesMutualTLS, register.ownKeys) = (true, context.node.configuration.attributes.keyIDs)
        return register
    }

    func noteRefusal(by member: ActorID, from address: Address, key: PublicKeyID) {
        if context != nil { driver?.noteRefusal(by: member, from: address, key: key) }
    }

    // MARK: Cluster records

    func clusterRecords(of kind: ClusterRecord.Kind) throws(StoreError) -> [ClusterRecord] {
        guard context != nil, let driver else { throw .closed }
        return try driver.clusterRecords(of: kind)
    }

    func watchStatements() -> AsyncStream<[ClusterRecord]> { statements.stream }

    func changeClusterRecords(_ changes: [ClusterRecordChange]) async throws(StoreError) {
        try await tasks.write(.urgent, in: context) { store, versions throws(StoreError) in
            versions.chunks = try store.changeClusterRecords(changes).chunks
        }
        publishStatements()
    }

    /// It waits for no confirmation, because no decision depends on them.
    func commit(_ changes: [ClusterRecordChange], wait: Duration = .zero, answering fields: [(String, JSONValue)] = [])
        async throws(StoreError) -> JSONValue
    {
        try requireClusterRecords()
        try await changeClusterRecords(changes)
        return .object(fields.map { JSONValue.Member($0.0, $0.1) })
    }

    func allSupportClusterRecords() -> Bool { membersWithoutClusterRecords.isEmpty }

    /// A member without attributes has just joined. An agent would wait for them.
    func requireClusterRecords() throws(StoreError) {
        guard let older = membersWithoutClusterRecords.first(where: { !$0.attributes.isEmpty }) else { return }
        throw .statementRefused(message: "\(older.record.address) does not support cluster records", sql: "")
    }

    private var membersWithoutClusterRecords: [Member] {
        members().filter { $0.state.isPresent && $0.record.actor != actor && !$0.attributes.features.contains(.clusterRecords) }
    }

    func longestTrustedLifetime(among lifetimes: [Duration]) async throws(StoreError) -> Duration? {
        try await tasks.write(.urgent, in: context) { store, _ in lifetimes.filter { store.trustedTime(for: $0) != nil }.max() }
    }

    // MARK: Enrollment

    func serveEnrollment(_ server: @escaping Server) { self.server = server }

    func send(_ request: [UInt8], to server: Address, timeout: Duration) async throws(EnrollmentError) -> PeerResponse {
        try await send(request, to: server, as: .member, timeout: timeout)
    }

    func sendAnonymously(_ request: [UInt8], to server: String, timeout: Duration) async throws(EnrollmentError) -> PeerResponse {
        guard let address = Address(server) else { throw .unreachable("cannot resolve \(server)") }
        return try await send(request, to: address, as: .anonymous(roots: nil), timeout: timeout)
    }
}
