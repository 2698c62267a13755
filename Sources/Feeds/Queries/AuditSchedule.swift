import PatinaCore

/// Paces the audits of subscription results. A *round* visits the subscriptions in order, a slice of work at a time.
struct AuditSchedule {
    /// When the next slice may start.
    private(set) var due: Instant
    /// The numbers of the subscriptions that the round has not visited. Nil between rounds.
    private var remaining: ClosedRange<Int64>?
    private var nextRound: Instant

    init(firstRound: Instant) { (due, nextRound) = (firstRound, firstRound) }

    /// The numbers that a slice may visit.
    ///
    /// - Parameter newest: the highest number. A new round ends there, so that new subscriptions cannot prolong it forever.
    mutating func beginSlice(newest: Int64, now: Instant, _ limits: SubscriptionLimits) -> ClosedRange<Int64> {
        if remaining == nil { nextRound = now + limits.auditInterval }
        return remaining ?? 0...newest
    }

    /// - Parameter remaining: nil if the round is complete.
    mutating func endSlice(remaining: ClosedRange<Int64>?, cost: Duration, now: Instant, _ limits: SubscriptionLimits) {
        self.remaining = remaining
        if remaining == nil { due = nextRound }
        rest(after: cost, now: now, limits)
    }

    /// Delays the next slice in proportion to the work that was done.
    mutating func rest(after cost: Duration, now: Instant, _ limits: SubscriptionLimits) {
        due = max(due, now + max(limits.auditPause, cost * limits.auditRestFactor))
    }
}
