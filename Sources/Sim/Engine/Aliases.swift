// Standard terms for released names. The cases and their raw values keep the released names.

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
