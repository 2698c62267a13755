extension MemberFeatures {
    /// Sends and accepts datagram copies of small routed records. The engine sets this, so that older event logs replay unchanged.
    package static let datagramCopies = MemberFeatures(rawValue: 1 << 28)
}

/// Detects packet loss on the links to other regions, and decides which messages are also sent as a datagram.
///
/// The transport hides a loss by retransmitting. The node sees it as an acknowledgement that is overdue and then arrives, about a round
/// trip late. A crashed member never responds, and a partition lasts longer.
struct LossyLinks: Sendable {
    /// How long copies are sent after a loss.
    static let memory = Duration.seconds(30)
    /// On a shorter link, a retransmission is fast enough.
    static let longRoundTrip = Duration.milliseconds(30)
    /// The maximum size of all copies in one second.
    static let bytesPerSecond = 256 * 1_024
    /// The maximum number of overdue tickets. A further one replaces the oldest.
    static let overdueLimit = 64
    /// A retransmission adds at least one round trip. A delay of more than this many has another cause.
    private static let retransmissionRoundTrips = 4

    private var overdue: [UInt64] = []
    private var latest = (region: UInt64(0), until: Instant(nanoseconds: .min))
    /// Losses towards two regions suggest a cause that all links share. Waiting for a loss on each link would take far longer.
    private var everywhereUntil = Instant(nanoseconds: .min)
    private var spent = (bytes: 0, until: Instant(nanoseconds: .min))

    mutating func missed(_ ticket: UInt64) {
        if overdue.count == Self.overdueLimit { overdue.removeFirst() }
        overdue.append(ticket)
    }

    /// - Parameter usual: the region's smoothed round-trip time.
    mutating func acknowledged(_ ticket: UInt64, from region: UInt64, after roundTrip: Duration, usual: Duration, now: Instant) {
        guard roundTrip > usual * 3 / 2, roundTrip - usual <= max(usual, Self.longRoundTrip) * Self.retransmissionRoundTrips,
            let index = overdue.firstIndex(of: ticket)
        else { return }
        overdue.remove(at: index)
        if region != latest.region { everywhereUntil = latest.until }
        latest = (region, now + Self.memory)
    }

    func isLossy(_ region: UInt64, now: Instant) -> Bool { now < (region == latest.region ? latest.until : everywhereUntil) }

    /// Accounts for a copy. Returns false if it would exceed `bytesPerSecond`.
    mutating func spend(_ bytes: Int, now: Instant) -> Bool {
        if now >= spent.until { spent = (0, now + .seconds(1)) }
        guard spent.bytes + bytes <= Self.bytesPerSecond else { return false }
        spent.bytes += bytes
        return true
    }
}
