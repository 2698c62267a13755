// Aliases in standard terminology for public declarations of this module. The original enum cases and their raw values are released API, so
// they stay as they are.

extension Mutant {
    public static let cloneIgnored = Mutant.twinOverlooked
    public static let cloneNotReported = Mutant.twinUnheardOf
    public static let cloneKeepsActorID = Mutant.twinStays
    public static let cloneAbandonsWrites = Mutant.twinForgets
    public static let deferredNeverMerged = Mutant.waitingForgotten
    public static let deferredNotReported = Mutant.waitingNotTold
    public static let auditRepairsNothing = Mutant.auditMendsNothing
    public static let auditCorrupts = Mutant.auditSpoils
    public static let laterKindDropsAll = Mutant.laterKindSpoilsAll
}
