/// A deliberate bug that can be injected into a simulated cluster, to verify that the checks detect it.
///
/// Nearly all mutants act at the boundary of a node, by altering its events, its effects, or the requests and replies of its store. From
/// the outside this is indistinguishable from a bug in the real code, and the agent contains none of it. The few that need SWIM's internals
/// are bits of `MembershipConfiguration.mutants`. That property has `package` access, so neither configuration files nor library users can
/// set it, and it is read only when a claim or suspicion changes.
public enum Mutant: String, Hashable, Sendable, CaseIterable {
    // Store requests and replies.
    case seenBeforeApplied = "seen-before-applied"
    case gapForgotten = "gap-forgotten"
    case versionFromNowhere = "version-from-nowhere"
    case tombstoneDropped = "tombstone-dropped"
    case cellDropped = "cell-dropped"
    case arrivalWins = "arrival-wins"
    case causalLengthIgnored = "causal-length-ignored"
    case partialVersionShown = "partial-version-shown"
    case chunkBoundary = "chunk-boundary-off-by-one"
    case servedAsEmpty = "served-as-empty"
    case lastChunkForgotten = "last-chunk-forgotten"
    case answerLost = "store-answer-lost"
    case tieBreakReversed = "tie-break-reversed"
    case bodyFormatUnknown = "body-format-unknown"
    case foreignHand = "foreign-hand"
    case backfillSent = "backfill-sent"
    // Background work of the store.
    case waitingForgotten = "waiting-forgotten"
    case waitingNotTold = "waiting-not-told"
    case tombstonesHasty = "tombstones-hasty"
    case logThrownAway = "log-thrown-away"
    // Cloned nodes.
    case twinOverlooked = "twin-overlooked"
    case twinUnheardOf = "twin-unheard-of"
    case twinStays = "twin-stays"
    case twinForgets = "twin-forgets"
    // Replica audits.
    case auditBlind = "audit-blind"
    case auditVoteless = "audit-voteless"
    case auditMendsNothing = "audit-mends-nothing"
    case auditHalfRow = "audit-half-row"
    case auditSpoils = "audit-spoils"
    case auditFirstSlice = "audit-first-slice"
    // Local transactions.
    case sharedCommitHalf = "shared-commit-half"
    case failureAcknowledged = "failure-acknowledged"
    case acknowledgedWithoutCommit = "ack-without-commit"
    case commitNotTold = "commit-not-told"
    // Subscriptions.
    case formerRowsForgotten = "former-rows-forgotten"
    // Effects of a node.
    case countedTwice = "version-counted-twice"
    case syncNeverOpened = "sync-never-opened"
    case broadcastToNobody = "broadcast-to-nobody"
    case probesUnanswered = "probes-unanswered"
    case stallSpreads = "stall-spreads"
    case retryAtOnce = "retry-at-once"
    case confirmedEarly = "confirmed-early"
    // Decoding of peer messages.
    case laterFieldsRefused = "later-fields-refused"
    case laterKindSpoilsAll = "later-kind-spoils-all"
    case digestIgnored = "digest-ignored"
    // Node configuration.
    case generationNotRaised = "generation-not-raised"
    case chunkBoundIgnored = "chunk-bound-ignored"
    case byteBoundIgnored = "byte-bound-ignored"
    // SWIM internals.
    case suspicionNeverRefuted = "suspicion-never-refuted"
    case incarnationNotRaised = "incarnation-not-raised"
    case suspicionNotWaited = "suspicion-not-waited"
    case staleTimerObeyed = "stale-timer-obeyed"
    case rumourBelieved = "rumour-believed"

    /// A one-line description of the bug.
    public var summary: String {
        switch self {
        case .seenBeforeApplied: "one in eight batches is reported as applied without being applied"
        case .gapForgotten: "a node that receives a version believes that it has all earlier versions of that actor"
        case .versionFromNowhere: "a node that receives a version believes that it also has the next one"
        case .tombstoneDropped: "deletes from other nodes are dropped during the merge"
        case .cellDropped: "the last cell of each row is dropped during the merge"
        case .arrivalWins: "the last write to arrive wins, regardless of its column version"
        case .causalLengthIgnored: "a row that was deleted and inserted again is treated as never deleted"
        case .partialVersionShown: "the first chunk of a transaction is merged as if it were the whole transaction"
        case .chunkBoundary: "the first cell of every chunk after a transaction's first is dropped"
        case .servedAsEmpty: "a sync server reports every requested version as empty"
        case .lastChunkForgotten: "the last chunk of a multi-chunk transaction is never sent"
        case .answerLost: "one in 32 store replies never reaches the node"
        case .tieBreakReversed: "of two values with equal column versions, the merge keeps the lesser"
        case .bodyFormatUnknown: "one in 16 transactions is broadcast in an unknown format"
        case .foreignHand: "another program occasionally deletes a row, bypassing the guard triggers"
        case .backfillSent: "a node that adds a column writes to it in every row"
        case .waitingForgotten: "versions deferred for a schema change are never merged"
        case .waitingNotTold: "the store does not notify the node after merging deferred versions"
        case .tombstonesHasty: "tombstones are removed after one second, regardless of the configuration"
        case .logThrownAway: "the WAL of a killed process is deleted"
        case .twinOverlooked: "a node ignores a clone of itself"
        case .twinUnheardOf: "a node is not informed that a clone of it existed"
        case .twinStays: "neither of two clones takes a new actor ID"
        case .twinForgets: "a clone that takes a new actor ID leaves its writes under the old one"
        case .auditBlind: "a node that an audit asks for differing rows reports none"
        case .auditVoteless: "no node reports its copy of a row that differs on other nodes"
        case .auditMendsNothing: "rows that an audit should repair stay unchanged"
        case .auditHalfRow: "an audit repair omits the row's last column"
        case .auditSpoils: "an audit repair corrupts the row's first column"
        case .auditFirstSlice: "an audit checks only the first rows of each table"
        case .sharedCommitHalf: "the node is notified of only the first transaction in a group commit"
        case .failureAcknowledged: "transactions that failed in the store are acknowledged"
        case .acknowledgedWithoutCommit: "one in eight transactions is acknowledged but not committed"
        case .commitNotTold: "the node is not notified of one in eight commits"
        case .formerRowsForgotten: "subscriptions ignore the previous values of changed rows"
        case .countedTwice: "each applied version is reported twice"
        case .syncNeverOpened: "no node ever opens a sync session"
        case .broadcastToNobody: "nothing is broadcast"
        case .probesUnanswered: "one node sends no membership messages at all"
        case .stallSpreads: "a node that sends a message to a paused peer blocks, and sends nothing else until the peer resumes"
        case .retryAtOnce: "a refused handshake is retried without backoff"
        case .digestIgnored: "a node ignores the digests in probes and acknowledgements"
        case .confirmedEarly: "a node confirms a version whether or not it has it"
        case .laterFieldsRefused: "messages with fields of a newer wire version are rejected as malformed"
        case .laterKindSpoilsAll: "one record, item or frame of an unknown kind causes the whole message or session to be dropped"
        case .generationNotRaised: "a restarted process reuses the previous generation"
        case .chunkBoundIgnored: "the apply queue has no limit on chunks"
        case .byteBoundIgnored: "the apply queue has no limit on bytes"
        case .suspicionNeverRefuted: "a suspected node never refutes"
        case .incarnationNotRaised: "a suspected node refutes without raising its incarnation"
        case .suspicionNotWaited: "a suspected node is declared down immediately"
        case .staleTimerObeyed: "a node that refuted a suspicion is still declared down when that suspicion times out"
        case .rumourBelieved: "a node declares an unsuspected member down on the word of a single peer"
        }
    }
}

extension Mutant {
    /// True if the mutant is a setting of a node or a store, which no process loses while it runs.
    package var isBuiltIn: Bool {
        switch self {
        case .tieBreakReversed, .tombstonesHasty, .confirmedEarly, .chunkBoundIgnored, .byteBoundIgnored, .suspicionNeverRefuted,
            .incarnationNotRaised, .suspicionNotWaited, .staleTimerObeyed, .rumourBelieved:
            true
        default: false
        }
    }

    /// One that does nothing where this one is shown. With no mutant at all transactions share commits, so that every run is another one.
    package var inertMutant: Mutant { rawValue.hasPrefix("twin") ? .backfillSent : .twinStays }
}
