import PatinaHost
import PatinaSimScenario

/// A health problem that outlasts its cause. `testing-patina.md` lists the same ones.
struct LastingProblem {
    private let kind: HealthProblem.Kind
    /// The start of the subject.
    private let subject: String

    /// The problems that a scenario's faults explain.
    static func all(in scenario: Scenario) -> [LastingProblem] {
        func has(_ kinds: String...) -> Bool { scenario.faults.contains { kinds.contains($0.kind) } }
        let hasExpiredDeletions = scenario.hasAbsence(beyond: .tombstones)
        let changesSchema = has("random-ddl", "random-migration", "random-drop")
        let table: [(kind: HealthProblem.Kind, subject: String, isExplained: Bool)] = [
            (.other, "twin", has("clone")),
            (.clock, "", has("clock-skew", "clock-step")),
            (.differingRows, "repaired", has("foreign-write")),
            (.unapplied, Symptom.unseenSubject, changesSchema),
            (.other, Symptom.lostRevertSubject, changesSchema),
            (.other, Symptom.identitiesSubject, has("random-serial")),
            (.other, Symptom.lateKeysSubject, has("random-kv")),
            (.differingRows, "", hasExpiredDeletions),
            (.behind, "", hasExpiredDeletions),
            (.unapplied, "", hasExpiredDeletions),
            // The remaining entries are known faults of the product. Delete each with its fix.
            (.other, "table ", hasExpiredDeletions && has("table-pause")),
            (.differingRows, "repaired", has("clone") && has("restore-backup", "disk-rollback")),
            (.cutOff, "isolated", has("join") || has("permanent-crash") && has("wipe")),
        ]
        return table.filter(\.isExplained).map { LastingProblem(kind: $0.kind, subject: $0.subject) }
    }

    func matches(_ problem: Symptom) -> Bool { problem.kind == kind && problem.subject.hasPrefix(subject) }
}
