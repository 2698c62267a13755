import CNgtcp2
import PatinaProtocol

/// An end that hears of nothing it sent asks again and again whether the path is back.
///
/// The library asks with pauses that double without a bound: after a cut of ten seconds it would sleep for five more, and with a full
/// congestion window nothing new would leave either.
extension QUICConnection {
    /// What is known of a path that does not answer.
    struct Silence {
        /// When the first of what the peer has not acknowledged was sent, or when we asked last.
        var since: Instant
        var hasProbed = false
        /// The next packet has to call for an acknowledgement.
        var isProbeDue = false
    }

    /// Between two probes, at least.
    private static let probePeriod = Duration.milliseconds(100)
    /// Bytes of the congestion window that are kept for probes. A new connection's window has 12,000; a smaller one is left to them.
    private static let probeRoom: UInt64 = 9_600

    /// When to ask next; nil when nothing is waited for. Never sooner than the path can answer.
    var probeDue: Instant? {
        guard let silence else { return nil }
        return silence.since + (silence.hasProbed ? max(answerTime, Self.probePeriod) : answerTime)
    }

    /// Decides whether it is time to ask.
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

    /// The peer has not acknowledged all that was sent on streams.
    var isUnanswered: Bool { streams.values.contains { $0.buffer.sent > $0.buffer.acknowledged } }

    /// Whether more may be sent on streams. What a silent path would swallow must leave room for probes in the congestion window, ours and
    /// the library's.
    var hasRoomForData: Bool { silence?.hasProbed != true || ngtcp2_conn_get_cwnd_left(handle) >= Self.probeRoom }

    /// An answer that takes longer may never come.
    private var answerTime: Duration { .nanoseconds(2 * Int64(clamping: ngtcp2_conn_get_pto(handle))) }

    /// Writes as `body` does, with a probe in the packet if one is due.
    func withProbe(_ body: () -> Int) -> Int {
        guard silence?.isProbeDue == true else { return body() }
        // The library adds a PING to what calls for no acknowledgement when the keep-alive is over.
        ngtcp2_conn_set_keep_alive_timeout(handle, 1)
        defer { setKeepAliveTimeout() }
        let written = body()
        if written > 0 { silence?.isProbeDue = false }
        return written
    }
}
