import PatinaHost

/// A deliberate bug that a scenario injects with the key `mutant` of `[node]`, to verify that a check detects it. These are the mutants
/// that the public `Mutant`, which cannot gain cases, does not have. Each has a scenario in `scenarios/negative`.
package enum ScenarioMutant: String, Hashable, Sendable, CaseIterable {
    case removalsForgotten = "removals-forgotten"
    case keysNotRevoked = "keys-not-revoked"
    case piecesKept = "pieces-kept"
    case piecesBecomeEmpty = "pieces-become-empty"
    case clusterIdentityIgnored = "cluster-identity-ignored"
    case declarationsIgnored = "declarations-ignored"
    case oldNamesDiscarded = "old-names-discarded"
    case conflictsSettledLocally = "conflicts-settled-locally"
    case handoverSampled = "handover-sampled"
    case deferredTakenAsApplied = "deferred-taken-as-applied"
    case positionsEmpty = "positions-empty"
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
    case migrationsSplit = "migrations-split"
    case unseenWritesIgnored = "unseen-writes-ignored"
    case lagIgnored = "lag-ignored"
    case archivesTrusted = "archives-trusted"
    case rebuildsPostponed = "rebuilds-postponed"

    /// The guard that it switches off in the host, if it is not one that the simulator injects from outside.
    package var ofHost: HostMutant? { HostMutant(rawValue: rawValue) }

    package var summary: String {
        switch self {
        case .removalsForgotten: "a restarted node does not read its removals"
        case .keysNotRevoked: "a removal bars the actor but not its keys"
        case .piecesKept: "the store keeps the pieces of a removed host's transactions"
        case .piecesBecomeEmpty: "the store discards the pieces of a removed host's transactions by recording their versions as empty"
        case .clusterIdentityIgnored: "a node accepts the members of any cluster"
        case .declarationsIgnored: "a node stores the declarations of the shared schema, but does not work towards them"
        case .oldNamesDiscarded: "a node discards rows that were written under a former name of their table or column"
        case .conflictsSettledLocally: "every second node lets the other one of two concurrent declarations or writes win"
        case .handoverSampled: "a stopping node lets its oldest unconfirmed version stand for all others but the newest 512"
        case .deferredTakenAsApplied: "a store commits overwritten versions although the version that overwrote them is only deferred"
        case .positionsEmpty: "a transaction that changes nothing waits for nothing"
        case .filesTrusted: "a node assumes that its files are the newest, and continues with the next version number after a start"
        case .rangesTrusted: "a host keeps its identity ranges after a restore, a copy or a rollback"
        case .readyAtOnce: "a host does not wait for its peers before it is ready"
        case .isolationIgnored: "a host that loses all peers at once takes them for dead"
        case .gateOpen: "a host accepts DDL whatever it knows about its cluster"
        case .dropsPurgedAlone: "a host purges a dropped table without waiting for the hosts that it cannot reach"
        case .keysPurgedYoung: "a host purges the mark of a deleted key whatever its age"
        case .revocationsIgnored: "a host ignores the records that revoke a token, so that a concurrent rotation revives it"
        case .writesAtOnce: "a new or restored host accepts writes before it has caught up"
        case .claimsIgnored: "a former member with a row in consul_nodes passes for an external host"
        case .evidenceIgnored: "a host trusts the stored results of every member that is present"
        case .tablesAppliedApart: "the catalog applies the checks of a commit before its services"
        case .foreignIndexTrusted: "a blocking query waits until the host's index exceeds the client's, wherever that came from"
        case .migrationsSplit: "a host replicates a transaction's DDL ahead of its rows, as release 0.5.0 does"
        case .unseenWritesIgnored: "a host discards the writes that a drop had not seen"
        case .lagIgnored: "a host drops data before it has caught up"
        case .archivesTrusted: "a host reverts the drop of a column from an archive that lacks values"
        case .rebuildsPostponed: "a large table keeps its old definition until its transaction has committed"
        }
    }
}
