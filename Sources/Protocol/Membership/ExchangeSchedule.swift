/// Decides when a node compares its member list with a random peer's, the anti-entropy that repairs what gossip missed.
///
/// The timer ticks six times per `MembershipConfiguration.exchangePeriod`. Normally every sixth tick starts a comparison; while lists are
/// found to differ, every tick does.
struct ExchangeSchedule: Sendable {
    private static let ticksPerPeriod = 6

    /// A list was found to differ, none has been compared yet, or a member's attributes are missing.
    private var isUrgent = true
    private var ticks = 0

    static func delay(period: Duration, random: inout Random) -> Duration {
        let tick = period / ticksPerPeriod
        return random.duration(in: tick * 4 / 5...tick * 6 / 5)
    }

    /// Asks for a comparison at the next tick.
    mutating func hurry() { isUrgent = true }

    /// Returns whether a comparison is due.
    ///
    /// - Parameter isChurning: updates about many members are in flight, so lists always differ and an early comparison would not help.
    mutating func tick(isChurning: Bool) -> Bool {
        ticks += 1
        return (isUrgent && !isChurning) || ticks >= Self.ticksPerPeriod
    }

    mutating func compared() { (ticks, isUrgent) = (0, false) }
}
