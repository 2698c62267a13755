import PatinaHost
import PatinaSimMeasures
import PatinaSimScenario

/// A health problem that outlasts its cause.
struct LastingProblem {
    private let kind: HealthProblem.Kind
    /// The start of the subject.
    private let subject: String

    /// The problems that may remain after a scenario's faults.
    static func all(in scenario: Scenario) -> [LastingProblem] {
        func has(_ kinds: String...) -> Bool { scenario.faults.contains { kinds.contains($0.kind) } }
        let hasExpiredDeletions = scenario.hasAbsence(beyond: .tombstones)
        let changesSchema = has("random-ddl", "random-migration", "random-history", "random-drop")
        let table: [(kind: HealthProblem.Kind, subject: String, isPossible: Bool)] = [
            (.other, "twin", has("clone")),
            (.clock, "", has("clock-skew", "clock-step")),
            (.differingRows, "repaired", has("foreign-write")),
            (.unapplied, Symptom.unseenSubject, changesSchema),
            (.unapplied, Symptom.rest, changesSchema),
            (.other, Symptom.lostRevertSubject, changesSchema),
            (.other, Symptom.identitiesSubject, has("random-serial")),
            (.other, Symptom.lateKeysSubject, has("random-kv")),
            (.certificate, "this host is listed as a signer", has("rotate-ca") && has("disk-rollback")),
            (.differingRows, "", hasExpiredDeletions),
            (.behind, "", hasExpiredDeletions),
            (.unapplied, "", hasExpiredDeletions),
        ]
        return table.filter(\.isPossible).map { LastingProblem(kind: $0.kind, subject: $0.subject) }
    }

    func matches(_ problem: Symptom) -> Bool { problem.kind == kind && problem.subject.hasPrefix(subject) }
}
