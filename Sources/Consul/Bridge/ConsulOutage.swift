import PatinaCore

/// Tracks how long the Consul agent has been unreadable. Its checks are frozen meanwhile, so a failed service would stay healthy.
struct ConsulOutage {
    /// Shorter outages, such as a restart of Consul, are only logged.
    static let problemDelay = Duration.seconds(10)

    /// After this time the host gets a critical check; nil for never.
    let criticalAfter: Duration?
    private var since: Instant?

    init(criticalAfter: Duration?) { self.criticalAfter = criticalAfter }

    mutating func failed(at now: Instant) { since = since ?? now }
    mutating func succeeded() { since = nil }

    func isCritical(at now: Instant) -> Bool { criticalAfter.map { lasts($0, at: now) } ?? false }

    /// The health problem; nil if there is none. It leaves the reason to the log, so that its text is stable.
    func problem(at now: Instant) -> String? {
        guard isCritical(at: now) || lasts(Self.problemDelay, at: now) else { return nil }
        let effect = isCritical(at: now) ? "this host's services count as critical" : "the health of its services is out of date"
        return "the Consul agent cannot be read, so \(effect): start it, or check consul.client; the agent's log has the reason"
    }

    private func lasts(_ time: Duration, at now: Instant) -> Bool { since.map { now - $0 >= time } ?? false }
}
