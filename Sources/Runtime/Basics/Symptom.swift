import PatinaAccess

/// A trouble as one look finds it, before anybody knows whether it is new.
package struct Symptom: Hashable, Sendable {
    /// Those of one kind that are named; the rest are counted.
    static let namedLimit = 10
    /// The subject of the sentence that counts them.
    static let rest = "…"

    package var kind: HealthProblem.Kind
    /// Tells it from others of its kind, and stays while its words change.
    package var subject: String
    /// What is wrong, and then what to do.
    package var text: String
    /// For how long it has been so, where that is known.
    var age = Duration.zero

    /// - Parameter subject: nil: the text, which has to stay the same then.
    package init(_ kind: HealthProblem.Kind, _ text: String, about subject: String? = nil, age: Duration = .zero) {
        self.kind = kind
        self.subject = subject ?? text
        self.text = text
        self.age = age
    }

    /// The first ones of a kind, and a sentence that begins with `more` for the others.
    static func limited(_ all: [Symptom], more: String) -> [Symptom] {
        guard all.count > namedLimit else { return all }
        return all.prefix(namedLimit) + [Symptom(all[0].kind, "\(more): \(all.count - namedLimit)", about: rest)]
    }

    /// `90 s`, `15 min`, `6 h`, `3 days`
    static func words(_ time: Duration) -> String {
        let seconds = (time + .milliseconds(500)).components.seconds
        if seconds < 120 { return "\(seconds) s" }
        if seconds < 7_170 { return "\((seconds + 30) / 60) min" }
        return seconds < 48 * 3_600 ? "\((seconds + 1_800) / 3_600) h" : "\((seconds + 43_200) / 86_400) days"
    }
}
