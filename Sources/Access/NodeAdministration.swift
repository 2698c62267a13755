import PatinaFeeds
import PatinaProtocol
import PatinaStore

/// A backend that an operator can look into, and move to another cluster. What has no other way to say it throws `StoreError.closed` once
/// the node is shut down.
package protocol NodeAdministration: AgentBackend {
    /// The one that the node is in at present.
    var cluster: UInt16 { get }

    /// Leaves the cluster and joins another, and keeps that for later starts. For the present one the node goes on undisturbed.
    func setCluster(_ cluster: UInt16) async throws(StoreError)

    /// Every member that is remembered, in ascending order of actor within each kind of `MemberReport.standing`.
    func memberReports() async -> [MemberReport]

    /// The node's copy of what is known of every actor's versions.
    func ledger() async throws(StoreError) -> VersionLedger

    /// The node's copy and what its database says, at one moment.
    func ledgers() async throws(StoreError) -> (node: VersionLedger, stored: VersionLedger)

    /// Has the node believe what its database says.
    func reconcileLedger() async throws(StoreError)

    /// Tries to merge a version of which all chunks are buffered.
    func mergeBuffered(_ actor: ActorID, version: UInt64) async throws(StoreError) -> BufferedOutcome

    /// The followed queries, and the file of their log; nil: it has none.
    func subscriptionSummaries() async throws(StoreError) -> (summaries: [SubscriptionSummary], file: String?)

    func treePlace() async throws(StoreError) -> TreePlace

    /// Reads the directory of dictionaries again and tells how many it has. Nothing has changed when it throws.
    func reloadDictionaries() async throws(DictionaryFault) -> Int
}

/// A member, with what the node has seen of it over time.
package struct MemberReport: Hashable, Sendable {
    package enum Standing: Hashable, Sendable {
        /// It is of the node's cluster, in the state that `member` has.
        case remembered
        /// The last run knew it, and this one has not heard of it: only `member.record` says anything.
        case unheard
        /// It was a member when the node left that cluster a moment ago, and is told as it was then.
        case leftBehind(cluster: UInt16)
    }

    package var member: Member
    package var standing = Standing.remembered
    /// When its process was started, and a little more for each generation since: a later generation has a greater stamp. When it was
    /// first seen, for a member that does not say.
    package var identity = HybridTimestamp.zero
    /// Milliseconds since 1970 at which this node saw it come into its state.
    package var since: Int64?
    /// Of its latest probes, the newest first.
    package var roundTrips: [Duration] = []
    /// `MemberChanges.Row.roundTripClass`
    package var roundTripClass: Int?
    /// When the two last compared what they have: by the digest in the answer to a probe, or by a session that brought something.
    package var lastCompared: HybridTimestamp?

    package init(_ member: Member, standing: Standing = .remembered) {
        self.member = member
        self.standing = standing
    }
}

/// Why the dictionaries of `gossip.compression` cannot be used as they are configured.
package enum DictionaryFault: Error, Hashable, Sendable {
    /// - Parameter code: `errno`, of which `reason` has the words.
    case directory(String, reason: String, code: Int32)
    /// The one to write with is not there, or is none.
    case file(String, directory: String)
}
