/// A fault of Patina that the checks find, and that is not fixed yet. It fails a run unless `checks.accept_known_faults` is set.
///
/// Each case is recognised where its check fails, by a condition that is as narrow as possible. Delete it with its fix.
package enum KnownFault: String, CaseIterable, Sendable {
    case isolationNoticedLate = "isolation-noticed-late"
    case silentCatchUp = "silent-catch-up"
    case resumptionMissed = "resumption-missed"
    case auditBlocked = "audit-blocked"
    case isolationOutlastsLoss = "isolation-outlasts-loss"
    case restoredCloneDiffers = "restored-clone-differs"
}
