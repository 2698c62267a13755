/// A guard that is switched off, so that the simulator can show that a check notices. No agent has one.
package enum HostMutant: String, Hashable, Sendable {
    case filesTrusted = "files-trusted"
    case rangesTrusted = "ranges-trusted"
    case readyAtOnce = "ready-at-once"
    case isolationIgnored = "isolation-ignored"
    case gateOpen = "gate-open"
    case dropsPurgedAlone = "drops-purged-alone"
    case keysPurgedYoung = "keys-purged-young"
    case revocationsIgnored = "revocations-ignored"
    case writesAtOnce = "writes-at-once"
    case claimsIgnored = "claims-ignored"
    case evidenceIgnored = "evidence-ignored"
    case tablesAppliedApart = "tables-applied-apart"
    case foreignIndexTrusted = "foreign-index-trusted"
}
