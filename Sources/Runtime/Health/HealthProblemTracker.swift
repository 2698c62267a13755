import PatinaAccess
import PatinaLogging
import PatinaProtocol

/// Makes troubles of symptoms: knows since when each is there, tells the log when it begins and ends, and keeps its words steady.
struct HealthProblemTracker {
    /// Every member hears of every change of a text, so the figures in one are renewed no more often.
    static let figuresPause = Duration.seconds(60)

    private struct Entry {
        var symptom: Symptom
        /// Milliseconds since 1970.
        let since: Int64
        let began: Instant
        var worded: Instant
        /// The first look that did not find it any more.
        var missed: Instant?
    }

    /// A trouble is over when it has been gone for so long: one that comes and goes is one trouble.
    let calm: Duration
    /// In the order in which they began; as many as there are symptoms, which their sources limit.
    private var entries: [Entry] = []

    init(calm: Duration) { self.calm = calm }

    var healthProblems: [HealthProblem] { entries.map { HealthProblem($0.symptom.kind, $0.symptom.text, since: $0.since) } }

    /// - Parameters:
    ///   - wall: milliseconds since 1970.
    ///   - doubted: a kind of which none begins now.
    mutating func enter(_ symptoms: [Symptom], doubting doubted: HealthProblem.Kind? = nil, now: Instant, wall: Int64, _ logger: Logger) {
        for index in entries.indices { entries[index].missed = entries[index].missed ?? now }
        for symptom in symptoms {
            if let index = entries.firstIndex(where: { $0.symptom.kind == symptom.kind && $0.symptom.subject == symptom.subject }) {
                Self.renew(&entries[index], with: symptom, now: now)
            } else if symptom.kind != doubted {
                entries.append(Entry(symptom: symptom, since: wall - symptom.age.milliseconds, began: now - symptom.age, worded: now))
                logger.warning("trouble: \(symptom.text)", metadata: ["kind": symptom.kind.rawValue])
            }
        }
        entries.removeAll { [calm] entry in
            guard let missed = entry.missed, now - missed >= calm else { return false }
            // It may only have lost its place among those that are named.
            if symptoms.contains(where: { $0.kind == entry.symptom.kind && $0.subject == Symptom.rest }) { return true }
            logger.notice(
                "trouble is over",
                metadata: ["kind": entry.symptom.kind.rawValue, "lasted": Symptom.words(missed - entry.began), "was": entry.symptom.text])
            return true
        }
    }

    private static func renew(_ entry: inout Entry, with symptom: Symptom, now: Instant) {
        entry.missed = nil
        guard symptom.text != entry.symptom.text else { return }
        let withoutFigures = { (text: String) in text.utf8.filter { !(0x30...0x39).contains($0) } }
        guard now - entry.worded >= figuresPause || withoutFigures(symptom.text) != withoutFigures(entry.symptom.text) else { return }
        entry.symptom = symptom
        entry.worded = now
    }
}
