import CNgtcp2
import PatinaProtocol

/// Probes a path at a steady rate while sent data goes unacknowledged, to notice quickly when the path recovers.
///
/// ngtcp2's own probe timeout doubles without limit. After a ten-second outage it would wait five more seconds, and with a full congestion
/// window nothing new would be sent either.
extension QUICConnection {
    /// The probing state of a path that does not respond.
    struct Silence {
        /// When the oldest unacknowledged data or the last probe was sent.
        var since: Instant
        var hasProbed = false
        /// The next packet must be ack-eliciting.
        var isProbeDue = false
    }

    /// The minimum interval between probes.
    private static let probePeriod = Duration.milliseconds(100)
    /// The part of the congestion window reserved for probes, in bytes. A new connection's window is 12,000; a smaller window is left
    /// entirely to probes.
    private static let probeSpace: UInt64 = 9_600

    /// When to send the next probe, never sooner than the path could respond; nil if nothing is unacknowledged.
    var probeDue: Instant? {
        guard let silence else { return nil }
        return silence.since + (silence.hasProbed ? max(answerTime, Self.probePeriod) : answerTime)
    }

    /// Marks a probe as due if its time has come.
    func probeIfSilent(now: Instant) {
        guard let due = probeDue, due <= now, hasCompleted else { return }
        guard isUnanswered else {
            silence = nil
            return
        }
        silence?.since = now
        silence?.hasProbed = true
        silence?.isProbeDue = true
    }

    /// Some stream data is unacknowledged.
    var isUnanswered: Bool { streams.values.contains { $0.buffer.sent > $0.buffer.acknowledged } }

    /// Whether more stream data may be sent. On a silent path, the congestion window must keep space for our probes and ngtcp2's.
    var hasSpaceForData: Bool { silence?.hasProbed != true || ngtcp2_conn_get_cwnd_left(handle) >= Self.probeSpace }

    /// The time after which an acknowledgement is overdue.
    private var answerTime: Duration { .nanoseconds(2 * Int64(clamping: ngtcp2_conn_get_pto(handle))) }

    /// Runs `body`, which writes a packet, and adds a probe to it if one is due.
    func withProbe(_ body: () -> Int) -> Int {
        guard silence?.isProbeDue == true else { return body() }
        // Once the keep-alive timeout has passed, ngtcp2 adds a PING to a packet that is not ack-eliciting.
        ngtcp2_conn_set_keep_alive_timeout(handle, 1)
        defer { setKeepAliveTimeout() }
        let written = body()
        if written > 0 { silence?.isProbeDue = false }
        return written
    }
}
