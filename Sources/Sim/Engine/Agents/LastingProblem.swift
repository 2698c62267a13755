import PatinaHost
import PatinaSimMeasures
import PatinaSimScenario

/// A health problem that outlasts its cause. `testing-patina.md` lists the same ones.
struct LastingProblem {
    private let kind: HealthProblem.Kind
    /// The start of the subject.
    private let subject: String
    /// Nil if the faults explain the problem.
    let knownFault: KnownFault?

    /// The problems that may remain after a scenario's faults. Those that the faults explain come first.
    static func all(in scenario: Scenario) -> [LastingProblem] {
        func has(_ kinds: String...) -> Bool { scenario.faults.contains { kinds.contains($0.kind) } }
        let hasExpiredDeletions = scenario.hasAbsence(beyond: .tombstones)
        let changesSchema = has("random-ddl", "random-migration", "random-history", "random-drop")
        let table: [(kind: HealthProblem.Kind, subject: String, isPossible: Bool, knownFault: KnownFault?)] = [
            (.other, "twin", has("clone"), nil),
            (.clock, "", has("clock-skew", "clock-step"), nil),
            (.differingRows, "repaired", has("foreign-write"), nil),
            (.unapplied, Symptom.unseenSubject, changesSchema, nil),
            (.unapplied, Symptom.rest, changesSchema, nil),
            (.other, Symptom.lostRevertSubject, changesSchema, nil),
            (.other, Symptom.identitiesSubject, has("random-serial"), nil),
            (.other, Symptom.lateKeysSubject, has("random-kv"), nil),
            (.certificate, "this host is listed as a signer", has("rotate-ca") && has("disk-rollback"), nil),
            (.differingRows, "", hasExpiredDeletions, nil),
            (.behind, "", hasExpiredDeletions, nil),
            (.unapplied, "", hasExpiredDeletions, nil),
            (.differingRows, "repaired", has("clone") && has("restore-backup", "disk-rollback"), .restoredCloneDiffers),
        ]
        return table.filter(\.isPossible).map { LastingProblem(kind: $0.kind, subject: $0.subject, knownFault: $0.knownFault) }
    }

    func matches(_ problem: Symptom) -> Bool { problem.kind == kind && problem.subject.hasPrefix(subject) }
}
