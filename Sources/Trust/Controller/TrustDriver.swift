import PatinaHost
import PatinaProtocol
import PatinaStore

/// The clocks and the network of a machine. It is called on the driver's thread.
package protocol EnrollmentDriver: AnyObject {
    var now: Instant { get }
    /// Milliseconds since 1970.
    var wall: Int64 { get }

    /// Sends an enrollment request. If the request or its response is lost, `completion` need not be called.
    func send(
        _ request: [UInt8], to server: Address, as identity: EnrollmentIdentity,
        then completion: @escaping (Result<PeerResponse, EnrollmentError>) -> Void)
}

/// What an enrollment client presents, and which servers it accepts. Any other server is `EnrollmentError.untrusted`.
package enum EnrollmentIdentity: Sendable {
    /// The host's certificate. The server's must be valid under the host's roots, and not revoked.
    case member
    /// No certificate. The server's must be valid under `roots`, unless they are nil.
    case anonymous(roots: [DERCertificate]?)
    /// A chain that a joining host has just received. The server's must be valid under `roots`.
    case newcomer(chain: [DERCertificate], roots: [DERCertificate])
}

/// What a `TrustController` needs of its driver besides timers and jobs.
package protocol TrustDriver: EnrollmentDriver {
    /// The latest `HostOutput.publish`.
    var availability: HostView { get }
    /// The revocations that the transport enforces.
    var revocations: RevocationList { get }

    /// The database's records in the order of their keys, together with the denials that it lacks.
    func clusterRecords(of kind: ClusterRecord.Kind) throws(StoreError) -> [ClusterRecord]
    /// Passes a refusal to `ControllerSet.peerAnswered`.
    func noteRefusal(by member: ActorID, from address: Address, key: PublicKeyID)
}
