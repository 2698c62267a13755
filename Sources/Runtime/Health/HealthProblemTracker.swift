import PatinaAccess
import PatinaLogging
import PatinaProtocol

/// Turns symptoms into health problems: tracks when each began, logs its start and end, and keeps its text stable.
struct HealthProblemTracker {
    /// Every change of a text is gossiped to all members, so the numbers in it are updated at most this often.
    static let numberUpdateInterval = Duration.seconds(60)

    private struct Entry {
        var symptom: Symptom
        /// Milliseconds since 1970.
        let since: Int64
        let began: Instant
        var worded: Instant
        /// The time of the first sample that no longer had the symptom.
        var missed: Instant?
    }

    /// A problem ends after it has been absent for this long, so that a flapping one counts as one.
    let calm: Duration
    /// In the order in which they began. The sources of symptoms limit their number.
    private var entries: [Entry] = []

    init(calm: Duration) { self.calm = calm }

    var healthProblems: [HealthProblem] { entries.map { HealthProblem($0.symptom.kind, $0.symptom.text, since: $0.since) } }

    /// - Parameters:
    ///   - wall: milliseconds since 1970.
    ///   - ignored: a kind for which no new problem is opened now.
    mutating func enter(_ symptoms: [Symptom], ignoring ignored: HealthProblem.Kind? = nil, now: Instant, wall: Int64, _ logger: Logger) {
        for index in entries.indices { entries[index].missed = entries[index].missed ?? now }
        for symptom in symptoms {
            if let index = entries.firstIndex(where: { $0.symptom.kind == symptom.kind && $0.symptom.subject == symptom.subject }) {
                Self.renew(&entries[index], with: symptom, now: now)
            } else if symptom.kind != ignored {
                entries.append(Entry(symptom: symptom, since: wall - symptom.age.milliseconds, began: now - symptom.age, worded: now))
                logger.warning("health problem: \(symptom.text)", metadata: ["kind": symptom.kind.rawValue])
            }
        }
        entries.removeAll { [calm] entry in
            guard let missed = entry.missed, now - missed >= calm else { return false }
            // The problem may only have dropped out of the limited list, so do not log it as resolved.
            if symptoms.contains(where: { $0.kind == entry.symptom.kind && $0.subject == Symptom.rest }) { return true }
            logger.notice(
                "health problem resolved",
                metadata: ["kind": entry.symptom.kind.rawValue, "lasted": Symptom.words(missed - entry.began), "was": entry.symptom.text])
            return true
        }
    }

    private static func renew(_ entry: inout Entry, with symptom: Symptom, now: Instant) {
        entry.missed = nil
        guard symptom.text != entry.symptom.text else { return }
        let withoutDigits = { (text: String) in text.utf8.filter { !(0x30...0x39).contains($0) } }
        guard now - entry.worded >= numberUpdateInterval || withoutDigits(symptom.text) != withoutDigits(entry.symptom.text) else { return }
        entry.symptom = symptom
        entry.worded = now
    }
}
