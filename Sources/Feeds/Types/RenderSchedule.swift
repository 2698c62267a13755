import PatinaCore

/// Decides when a template renders: after a table that it read has changed, but no more often than its cost allows.
package struct RenderSchedule: Sendable {
    /// How often a template renders whose queries depend on something that no commit announces, such as the time.
    package static let pollInterval = Duration.seconds(5)
    /// A rendering that leaves the output as it was is charged this multiple of its duration, so such renderings take 4 % of a core.
    private static let idleFactor = 25
    /// The charge for a rendering that changes the output.
    private static let usefulFactor = 2
    /// The longest delay of a rendering, however many slow or failed ones came before.
    private static let longestRest = Duration.seconds(5)
    /// A template rests only for the charges beyond this, so occasional changes reach the file at once.
    private static let allowance = Duration.seconds(1)

    private var isStale = true
    private var began = Instant.zero
    private var paidUntil = Instant.zero
    private var pollAt: Instant?

    package init() {}

    /// When the next rendering may begin, which can be in the past. Nil if the output is current.
    package var due: Instant? { isStale ? paidUntil - Self.allowance : pollAt.map { max($0, paidUntil - Self.allowance) } }

    package mutating func noteChange() { isStale = true }

    /// Call this before the snapshot is opened. A change from now on needs another rendering.
    package mutating func begin(now: Instant) { (isStale, began) = (false, now) }

    /// - Parameter poll: render again after this time even if no change is reported.
    package mutating func finish(now: Instant, changedOutput: Bool, poll: Duration?) {
        let charge = (now - began) * (changedOutput ? Self.usefulFactor : Self.idleFactor)
        paidUntil = min(max(paidUntil, began) + charge, now + Self.allowance + Self.longestRest)
        pollAt = poll.map { now + $0 }
    }
}
