/// A health problem as a single check observes it. `HealthProblemTracker` decides whether it is new.
package struct Symptom: Hashable, Sendable {
    /// How many symptoms of one kind are listed. The rest are only counted.
    package static let namedLimit = 10
    /// The subject of the symptom that counts the rest.
    package static let rest = "…"

    package var kind: HealthProblem.Kind
    /// Identifies the problem within its kind. It stays the same when the text changes.
    package var subject: String
    /// What is wrong, followed by what to do.
    package var text: String
    /// How long the problem has existed, if known.
    package var age = Duration.zero

    /// - Parameter subject: defaults to the text, which must then be stable.
    package init(_ kind: HealthProblem.Kind, _ text: String, about subject: String? = nil, age: Duration = .zero) {
        self.kind = kind
        self.subject = subject ?? text
        self.text = text
        self.age = age
    }

    /// The first symptoms of one kind, plus one that starts with `more` and counts the rest.
    package static func limited(_ all: [Symptom], more: String) -> [Symptom] {
        guard all.count > namedLimit else { return all }
        return all.prefix(namedLimit) + [Symptom(all[0].kind, "\(more): \(all.count - namedLimit)", about: rest)]
    }

    /// Formats a duration as `90 s`, `15 min`, `6 h` or `3 days`.
    package static func words(_ time: Duration) -> String {
        let seconds = (time + .milliseconds(500)).components.seconds
        if seconds < 120 { return "\(seconds) s" }
        if seconds < 7_170 { return "\((seconds + 30) / 60) min" }
        return seconds < 48 * 3_600 ? "\((seconds + 1_800) / 3_600) h" : "\((seconds + 43_200) / 86_400) days"
    }
}
