import PatinaProtocol

/// Turns symptoms into health problems: tracks when each began, logs its start and end, and keeps its text stable.
struct HealthProblemTracker {
    /// Every change of a text is gossiped to all members, so the numbers in it are updated at most this often.
    static let numberUpdateInterval = Duration.seconds(60)

    private struct Entry {
        var symptom: Symptom
        /// Milliseconds since 1970.
        let since: Int64
        /// The same moment as `since`, on the monotonic clock.
        let began: Instant
        var textUpdatedAt: Instant
        /// The time of the first sample that no longer had the symptom.
        var absentSince: Instant?
    }

    /// A problem ends after it has been absent for this long, so that a flapping one counts as one.
    let resolveDelay: Duration
    /// In the order in which they began. The sources of symptoms limit their number.
    private var entries: [Entry] = []

    init(resolveDelay: Duration) { self.resolveDelay = resolveDelay }

    var symptoms: [Symptom] { entries.map(\.symptom) }
    var healthProblems: [HealthProblem] { entries.map { HealthProblem($0.symptom.kind, $0.symptom.text, since: $0.since) } }

    /// Opens, refreshes and resolves problems to match the symptoms of one sample.
    ///
    /// - Parameters:
    ///   - wall: milliseconds since 1970.
    ///   - ignored: a kind for which no new problem is opened now.
    mutating func update(
        with symptoms: [Symptom], ignoring ignored: HealthProblem.Kind? = nil, now: Instant, wall: Int64, _ log: HealthMonitor.Log
    ) {
        for index in entries.indices { entries[index].absentSince = entries[index].absentSince ?? now }
        for symptom in symptoms {
            if let index = entries.firstIndex(where: { $0.symptom.kind == symptom.kind && $0.symptom.subject == symptom.subject }) {
                Self.refresh(&entries[index], with: symptom, now: now)
            } else if symptom.kind != ignored {
                entries.append(
                    Entry(symptom: symptom, since: wall - symptom.age.milliseconds, began: now - symptom.age, textUpdatedAt: now))
                log(.warning, "health problem: \(symptom.text)", ["kind": symptom.kind.rawValue])
            }
        }
        entries.removeAll { [resolveDelay] entry in
            guard let absentSince = entry.absentSince, now - absentSince >= resolveDelay else { return false }
            // The problem may only have dropped out of the limited list, so do not log it as resolved.
            if symptoms.contains(where: { $0.kind == entry.symptom.kind && $0.subject == Symptom.rest }) { return true }
            log(
                .notice, "health problem resolved",
                [
                    "kind": entry.symptom.kind.rawValue, "lasted": Symptom.words(absentSince - entry.began), "was": entry.symptom.text,
                ])
            return true
        }
    }

    private static func refresh(_ entry: inout Entry, with symptom: Symptom, now: Instant) {
        entry.absentSince = nil
        guard symptom.text != entry.symptom.text else { return }
        if now - entry.textUpdatedAt < numberUpdateInterval, differOnlyInDigits(symptom.text, entry.symptom.text) { return }
        entry.symptom = symptom
        entry.textUpdatedAt = now
    }

    /// This only decides how soon a new text is gossiped. A problem is identified by its kind and subject.
    private static func differOnlyInDigits(_ first: String, _ second: String) -> Bool {
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        return first.utf8.filter { !digits.contains($0) } == second.utf8.filter { !digits.contains($0) }
    }
}
