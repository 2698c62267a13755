import PatinaHost
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// All that `CertificateService` and `JoinService` need of their host, except for files.
///
/// They reach nothing else, so the same code runs on an agent's threads and, through `TrustController`, in the simulator.
package protocol TrustHost: TrustEnvironment {
    typealias Server = @Sendable (_ request: [UInt8], _ remote: Address, ClientStanding) async -> [UInt8]

    var actor: ActorID { get }
    var mutant: TrustMutant? { get }

    // MARK: Tasks

    func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never>
    /// Runs work on files and keys.
    func runBlocking<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value
    func log(_ level: HostOutput.Level, _ text: String, metadata: [String: String])

    // MARK: Members

    var availability: HostView { get }
    /// The revocations that the transport enforces.
    var revocations: RevocationList { get }
    func hasCaughtUp() async -> Bool
    func members() async -> [Member]
    /// Both return nil if the node has stopped.
    func directory() async -> HostDirectory?
    func register() async -> HostRegister?
    /// A member has refused this host's certificate as revoked.
    func noteRefusal(by member: ActorID, from address: Address, key: PublicKeyID) async

    // MARK: Cluster records

    func clusterRecords(of kind: ClusterRecord.Kind) async throws(StoreError) -> [ClusterRecord]
    /// The records of the kind `ca`, now and after each change.
    func watchStatements() -> AsyncStream<[ClusterRecord]>
    func changeClusterRecords(_ changes: [ClusterRecordChange]) async throws(StoreError)
    /// Changes records for a command. Returns its answer: the fields, and which members have confirmed the change within `wait`.
    func commit(_ changes: [ClusterRecordChange], wait: Duration, answering fields: [(String, JSONValue)]) async throws(StoreError)
        -> JSONValue
    /// False while a present member may run a release without cluster records.
    func allSupportClusterRecords() async -> Bool
    /// Throws in that case.
    func requireClusterRecords() async throws(StoreError)
    /// The longest of these lifetimes whose end the host's clock can be trusted to judge.
    func longestTrustedLifetime(among lifetimes: [Duration]) async throws(StoreError) -> Duration?

    // MARK: Enrollment

    func serveEnrollment(_ server: @escaping Server) async
    /// Sends a request with this host's certificate. The server's must be valid and not revoked.
    func send(_ request: [UInt8], to server: Address, timeout: Duration) async throws(EnrollmentError) -> PeerResponse
    /// Sends a request without a certificate to an address or a bootstrap entry, and accepts any server.
    func sendAnonymously(_ request: [UInt8], to server: String, timeout: Duration) async throws(EnrollmentError) -> PeerResponse
}

extension TrustHost {
    func log(_ level: HostOutput.Level, _ text: String) { log(level, text, metadata: [:]) }
}
