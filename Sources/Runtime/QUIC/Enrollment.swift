import PatinaProtocol
import PatinaTrust

/// The limits of the enrollment channel, which carries one request and one response on a connection of its own.
package enum EnrollmentLimits {
    package static let requestBytes = 16 << 10
    package static let responseBytes = JoinResponse.byteLimit
    /// A server closes the connection after this time.
    package static let lifetime = Duration.seconds(10)
    /// The requests in progress at a server, in total and from one IP address.
    static let (concurrent, concurrentPerSource) = (32, 8)
    /// The requests that a server admits at once and then each second, in total and from one IP address.
    static let rate: (burst: Int64, perSecond: Int64) = (100, 20)
    static let ratePerSource: (burst: Int64, perSecond: Int64) = (40, 4)
    /// The Retry packets that a server sends each second.
    static let retriesPerSecond: Int64 = 200
}

/// A request that arrived on the enrollment channel.
package struct EnrollmentRequest: Sendable {
    /// What the client's certificate proves. The client holds the key of any chain given here.
    package enum Client: Hashable, Sendable {
        /// It presented no certificate, or this host does not use mutual TLS.
        case anonymous
        case member(CertificateChain)
        /// A member certificate that is not revoked, and is valid except for the dates of its chain.
        case expired(CertificateChain)
        case revoked
        case rejected(String)
    }

    package var bytes: [UInt8]
    /// The client has proved that it receives packets at this address.
    package var remote: Address
    package var client: Client

    package init(bytes: [UInt8], remote: Address, client: Client) { (self.bytes, self.remote, self.client) = (bytes, remote, client) }
}

/// Returns the response to a request. Its task is cancelled if the connection ends first.
package typealias EnrollmentHandler = @Sendable (EnrollmentRequest) async -> [UInt8]

package struct EnrollmentResponse: Sendable {
    package var bytes: [UInt8]
    /// The chain that the server presented, and whose key it holds.
    package var server: CertificateChain
}

/// The QUIC transport error codes with which a handshake is refused. Those from 0x100 are TLS alerts (RFC 9001, section 4.8).
enum HandshakeRefusal: UInt64 {
    /// CONNECTION_REFUSED
    case busy = 0x2
    /// `certificate_revoked`
    case revoked = 0x12C
    /// `access_denied`
    case notServed = 0x131
    /// `no_application_protocol`
    case unsupported = 0x178
}

/// Decides which enrollment connections a server admits. Connected members and all other clients have one of these each, so that the
/// others cannot delay renewals.
final class EnrollmentAdmission {
    private struct Source {
        var open = 0
        var rate: RateLimit
        var admittedAt: Instant
    }

    /// Only admitted sources have an entry, so the total rate bounds their number.
    private var sources: [Address: Source] = [:]
    private var rate: RateLimit
    private var retries: RateLimit
    private let isByPort: Bool
    private(set) var open = 0

    /// - Parameter isByPort: each port of an IP address is a source of its own, because it belongs to another member.
    init(isByPort: Bool, now: Instant) {
        self.isByPort = isByPort
        rate = RateLimit(burst: EnrollmentLimits.rate.burst, perSecond: EnrollmentLimits.rate.perSecond, now: now)
        retries = RateLimit(burst: EnrollmentLimits.retriesPerSecond, perSecond: EnrollmentLimits.retriesPerSecond, now: now)
    }

    /// Whether one more client may be sent a Retry packet.
    func allowsRetry(now: Instant) -> Bool { retries.take(now: now) != nil }

    /// Takes a slot for a client, if one is available. A source that is over its own limits uses up nothing of the total.
    func admit(_ remote: Address, now: Instant) -> Bool {
        let (burst, perSecond) = EnrollmentLimits.ratePerSource
        var source = sources[key(remote)] ?? Source(rate: RateLimit(burst: burst, perSecond: perSecond, now: now), admittedAt: now)
        guard open < EnrollmentLimits.concurrent, source.open < EnrollmentLimits.concurrentPerSource, source.rate.take(now: now) != nil,
            rate.take(now: now) != nil
        else { return false }
        // A source whose bucket has refilled is like a new one.
        sources = sources.filter { $0.value.open > 0 || now - $0.value.admittedAt < .seconds(burst / perSecond) }
        (source.open, source.admittedAt) = (source.open + 1, now)
        sources[key(remote)] = source
        open += 1
        return true
    }

    func release(_ remote: Address) {
        sources[key(remote)]?.open -= 1
        open -= 1
    }

    private func key(_ address: Address) -> Address { isByPort ? address : Address(high: address.high, low: address.low, port: 0) }
}
