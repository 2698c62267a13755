import CNgtcp2
import PatinaIO
import PatinaProtocol
import PatinaTrust

/// The state of an enrollment connection. Such a connection has no `QUICPeer`, never counts as established, and produces no events.
///
/// It is confined to the endpoint's loop, which is why `Sendable` is unchecked.
final class EnrollmentExchange: @unchecked Sendable {
    /// The ALPN name.
    static let name = "patina-enroll/1"
    /// The client's first bidirectional stream, which carries the request and the response.
    static let stream: Int64 = 0

    /// What only a client has.
    struct Call {
        let request: [UInt8]
        /// Returns why the server's chain is refused, or nil to accept it.
        let rejection: (CertificateChain) -> String?
        let result: OneShot<Result<EnrollmentResponse, EnrollmentError>>
    }

    let call: Call?
    /// Nil once the connection has ended.
    var connection: QUICConnection?
    private(set) var received: [UInt8] = []
    private(set) var isComplete = false
    /// The client has sent its request, or the server has passed it to the handler.
    var hasStarted = false
    /// The server must first validate the client's address with a Retry packet.
    var needsRetry = false
    /// Where the server has taken a slot, which it holds until both the connection and the handler have ended.
    var admission: EnrollmentAdmission?
    var handling: Task<Void, Never>?
    var deadline: Deadline?

    init(call: Call? = nil) { self.call = call }

    private var limit: Int { call == nil ? EnrollmentLimits.requestBytes : EnrollmentLimits.responseBytes }
    var isOverLimit: Bool { received.count > limit }

    /// No flow control credit is ever returned, so the initial window bounds the data.
    func receive(_ id: Int64, _ bytes: UnsafeBufferPointer<UInt8>, isLast: Bool) {
        guard id == Self.stream else { return }
        received += bytes
        isComplete = isLast
    }

    /// Allows the peer one stream and no datagrams. The window is one byte over the limit, so that excess is noticed and does not stall.
    func restrict(_ parameters: inout ngtcp2_transport_params) {
        let window = UInt64(limit + 1)
        parameters.initial_max_data = window
        parameters.initial_max_stream_data_bidi_local = window
        parameters.initial_max_stream_data_bidi_remote = window
        parameters.initial_max_streams_bidi = call == nil ? 1 : 0
        parameters.initial_max_streams_uni = 0
        parameters.max_datagram_frame_size = 0
        parameters.max_idle_timeout = UInt64(EnrollmentLimits.lifetime.nanoseconds)
    }
}

/// The server's side of the enrollment channel.
struct EnrollmentServer {
    var handler: EnrollmentHandler?
    let members = EnrollmentAdmission(isByPort: true, now: .now)
    let others = EnrollmentAdmission(isByPort: false, now: .now)
}
