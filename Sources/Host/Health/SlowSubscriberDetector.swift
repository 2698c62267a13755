import PatinaProtocol

/// Detects subscriptions with a client that has stopped reading, or reads more slowly than changes arrive.
struct SlowSubscriberDetector {
    /// A backlog below this many changes is ignored. A reported subscription must get below a tenth of it to recover.
    static let backlog: UInt64 = 1_000

    private struct Entry {
        /// Since when the backlog has been large without shrinking.
        var large: Instant?
        /// The number of samples since then in which it grew.
        var rises = 0
        var backlog: UInt64 = 0
        var isSlow = false
    }

    /// One for each subscription that has a backlog.
    private var entries: [String: Entry] = [:]

    /// - Parameter awake: how long the process has run without a stall. Clients could not read anything before that.
    mutating func update(with subscriptions: [DatabaseStatistics.Subscription], awake: Duration, _ settings: HealthSettings, now: Instant)
        -> [Symptom]
    {
        let known = entries
        entries = [:]
        var symptoms: [Symptom] = []
        for each in subscriptions where each.listeners > 0 && each.backlog > 0 {
            var entry = known[each.id] ?? Entry()
            if each.backlog < Self.backlog || each.backlog < entry.backlog {
                (entry.large, entry.rises) = (nil, 0)
            } else if entry.large == nil {
                entry.large = now
            } else if each.backlog > entry.backlog {
                entry.rises += 1
            }
            entry.backlog = each.backlog
            // A single rise could be two separate bursts that each coincided with a sample.
            let falling = entry.rises >= 2 ? now - (entry.large ?? now) : .zero
            entry.isSlow =
                min(max(each.stalled, falling), awake) >= settings.subscriber
                || entry.isSlow && (each.backlog >= Self.backlog / 10 || each.stalled >= settings.subscriber / 2)
            entries[each.id] = entry
            guard entry.isSlow else { continue }
            let text =
                "a client of the subscription \(each.id) does not keep up with its changes and sees stale rows: restart or fix "
                + "that client; `patina debug subs info --id \(each.id)` shows its query"
            symptoms.append(Symptom(.slowSubscriber, text, about: each.id, age: each.stalled))
        }
        return Symptom.limited(symptoms.sorted { $0.subject < $1.subject }, more: "more subscriptions have slow clients")
    }
}
