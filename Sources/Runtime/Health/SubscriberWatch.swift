import PatinaAccess
import PatinaProtocol

/// Subscriptions with a listener that takes no changes, or fewer than come.
struct SubscriberWatch {
    /// Changes that a listener may have before it without anybody watching it; one that is named has to get below a tenth of them.
    static let backlog: UInt64 = 1_000

    private struct Entry {
        /// Since when the backlog is large, and has not shrunk.
        var large: Instant?
        /// Looks since then at which it was larger than at the one before.
        var rises = 0
        var backlog: UInt64 = 0
        var isSlow = false
    }

    /// One for each subscription that has a backlog.
    private var entries: [String: Entry] = [:]

    /// - Parameter awake: for how long the process has run without standing still: before that no listener was offered anything.
    mutating func look(at subscriptions: [DatabaseStatistics.Subscription], awake: Duration, _ settings: HealthSettings, now: Instant)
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
            // One rise may be two bursts, each met by a look.
            let falling = entry.rises >= 2 ? now - (entry.large ?? now) : .zero
            entry.isSlow =
                min(max(each.stalled, falling), awake) >= settings.subscriber
                || entry.isSlow && (each.backlog >= Self.backlog / 10 || each.stalled >= settings.subscriber / 2)
            entries[each.id] = entry
            guard entry.isSlow else { continue }
            let text =
                "a listener of the subscription \(each.id) does not keep up with its changes, and acts on old rows: restart or mend that "
                + "program; `patina subs info --id \(each.id)` shows its query"
            symptoms.append(Symptom(.slowSubscriber, text, about: each.id, age: each.stalled))
        }
        return Symptom.limited(symptoms.sorted { $0.subject < $1.subject }, more: "more subscriptions have slow listeners")
    }
}
