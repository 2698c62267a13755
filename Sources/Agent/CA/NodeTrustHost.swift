import PatinaAccess
import PatinaIO
import PatinaJSON
import PatinaLogging
import PatinaProtocol
import PatinaRuntime
import PatinaStore
import PatinaTrust

/// What the certificate service needs of a node.
package protocol EnrollmentNode: NodeAccess {
    var revocations: RevocationList { get }
    func apply(_ managed: ManagedCredentials) throws(QUICError)
    func serveEnrollment(_ handler: EnrollmentHandler?) async
    func noteRefusal(by member: ActorID, from address: Address, key: PublicKeyID) async
    func enroll(_ request: [UInt8], at address: Address, timeout: Duration) async throws(EnrollmentError) -> EnrollmentResponse
}

extension NodeRuntime: EnrollmentNode {}

/// Runs the cluster's CA in an agent: on Swift's threads, with GnuTLS and QUIC.
struct NodeTrustHost: TrustHost, LocalEnvironment {
    let node: any EnrollmentNode
    let logger: Logger
    var clock: @Sendable () -> Int64 = { unixMilliseconds() }

    var actor: ActorID { node.actor }
    var mutant: TrustMutant? { nil }
    var wall: Int64 { clock() }

    // MARK: Tasks

    func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> { Task(operation: body) }

    func runBlocking<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
        try await withCheckedThrowingContinuation { continuation in
            startThread(named: "patina-ca") { continuation.resume(with: Result { try body() }) }
        }
    }

    func log(_ level: HostOutput.Level, _ text: String, metadata: [String: String]) {
        switch level {
        case .info: logger.info(text, metadata: metadata)
        case .notice: logger.notice(text, metadata: metadata)
        case .warning: logger.warning(text, metadata: metadata)
        case .error: logger.error(text, metadata: metadata)
        }
    }

    // MARK: Members

    var availability: HostView { node.availability.current }
    var revocations: RevocationList { node.revocations }

    func hasCaughtUp() async -> Bool { await node.hasCaughtUp() }
    func members() async -> [Member] { await node.snapshot(including: .members)?.members ?? [] }
    func register() async -> HostRegister? { await node.snapshot(including: .register)?.register }
    func noteRefusal(by member: ActorID, from address: Address, key: PublicKeyID) async {
        await node.noteRefusal(by: member, from: address, key: key)
    }

    func directory() async -> HostDirectory? {
        await node.snapshot(including: [.hosts, .register]).map { HostDirectory(hosts: $0.hosts, register: $0.register) }
    }

    // MARK: Cluster records

    func clusterRecords(of kind: ClusterRecord.Kind) async throws(StoreError) -> [ClusterRecord] { try await node.clusterRecords(of: kind) }
    func watchStatements() -> AsyncStream<[ClusterRecord]> { node.watchClusterRecords(of: .ca) }
    func changeClusterRecords(_ changes: [ClusterRecordChange]) async throws(StoreError) {
        _ = try await node.changeClusterRecords(changes)
    }

    func commit(_ changes: [ClusterRecordChange], wait: Duration, answering fields: [(String, JSONValue)]) async throws(StoreError)
        -> JSONValue
    {
        try await ClusterChange.write(changes, at: node, wait: wait).document(fields)
    }

    func allSupportClusterRecords() async -> Bool { await node.membersWithoutClusterRecords().isEmpty }
    func requireClusterRecords() async throws(StoreError) { try await ClusterChange.requireClusterRecords(at: node) }

    func longestTrustedLifetime(among lifetimes: [Duration]) async throws(StoreError) -> Duration? {
        try await node.longestTrustedLifetime(among: lifetimes)
    }

    // MARK: Enrollment

    func serveEnrollment(_ server: @escaping Server) async {
        await node.serveEnrollment { request in
            let client: ClientStanding =
                switch request.client {
                case .anonymous: .anonymous
                case .member: .member
                case .expired: .expired
                case .revoked: .revoked
                case .rejected(let reason): .rejected(reason)
                }
            return await server(request.bytes, request.remote, client)
        }
    }

    func send(_ request: [UInt8], to server: Address, timeout: Duration) async throws(EnrollmentError) -> PeerResponse {
        PeerResponse(try await node.enroll(request, at: server, timeout: timeout))
    }

    func sendAnonymously(_ request: [UInt8], to server: String, timeout: Duration) async throws(EnrollmentError) -> PeerResponse {
        PeerResponse(try await EnrollmentClient.send(request, to: server, timeout: timeout) { _ in nil })
    }
}

extension PeerResponse {
    init(_ response: EnrollmentResponse) {
        let server = response.server
        self.init(bytes: response.bytes, key: server.key, issuers: Array(server.keys.dropFirst())) {
            server.rejectionAsServer(roots: $0.flatMap(\.pem))
        }
    }
}

extension CertificateService {
    /// Returns nil if gossip has no CA. Blocks while it reads the files.
    convenience init?(_ node: any EnrollmentNode, _ configuration: AgentConfiguration, logger: Logger) {
        guard let store = CertificateStore(configuration) else { return nil }
        let settings = Settings(
            name: configuration.gossip.knownName, bootstrap: configuration.gossip.bootstrap, isMutual: store.isMutual,
            noticeSeconds: configuration.certificateDays * 86_400)
        self.init(NodeTrustHost(node: node, logger: logger), store: NodeCertificateStorage(store, node: node), settings: settings)
    }
}
