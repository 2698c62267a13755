import PatinaCore
import Synchronization

/// The in-memory membership details that `__corro_members` shows in addition to the stored rows of `__patina_members`.
///
/// The running node updates them, and reader connections read them.
package final class MemberDetails: Sendable {
    package struct Note: Hashable, Sendable {
        /// Identifies the member's current generation. A later generation has a greater timestamp.
        package var identity: HybridTimestamp
        package var incarnation: UInt64
        /// The minimum of the recent round-trip times, in milliseconds.
        package var leastRoundTrip: Int64?

        package init(identity: HybridTimestamp, incarnation: UInt64, leastRoundTrip: Int64?) {
            self.identity = identity
            self.incarnation = incarnation
            self.leastRoundTrip = leastRoundTrip
        }
    }

    private struct State {
        var cluster: UInt16
        /// One entry for each member that the node remembers.
        var notes: [ActorID: Note] = [:]
    }

    private let member: UInt16?
    private let hasCorrosionForms: Bool
    private let state: Mutex<State>

    /// - Parameters:
    ///   - member: the `member_id` that all members share.
    ///   - hasCorrosionForms: if true, `ts` is a time, `updated_at` is text and `rtt_min` is set. Otherwise they are a generation, seconds
    ///     and NULL.
    package init(cluster: UInt16, member: UInt16?, hasCorrosionForms: Bool) {
        self.member = member
        self.hasCorrosionForms = hasCorrosionForms
        state = Mutex(State(cluster: cluster))
    }

    /// The cluster ID that all members share.
    package var cluster: UInt16 {
        get { state.withLock { $0.cluster } }
        set { state.withLock { $0.cluster = newValue } }
    }

    /// Nil removes the entry.
    package func set(_ note: Note?, of actor: ActorID) { state.withLock { $0.notes[actor] = note } }

    /// Selects the other members, as input for `row`.
    static let query = """
        SELECT actor, address, generation, CASE state WHEN 'alive' THEN 'Alive' WHEN 'suspect' THEN 'Suspect' ELSE 'Down' END, since / 1000,
            datetime(since / 1000, 'unixepoch') || printf('.%03d+00:00', since % 1000)
        FROM __patina_members WHERE actor IS NOT (\(SiteTable.ownActor)) ORDER BY actor
        """

    /// Converts a row of `query` to a row of `__corro_members`.
    func row(_ found: PreparedStatement) -> [Value] {
        let actor = ActorID(bytes: found.bytes(0)) ?? .unmet
        let (cluster, note) = state.withLock { ($0.cluster, $0.notes[actor]) }
        let stamp = (hasCorrosionForms ? note?.identity.ntp64 : nil) ?? found.unsigned(2)
        let foca = """
            {"id":{"id":"\(actor)","addr":"\(found.text(1))","ts":\(stamp),"cluster_id":\(cluster),\
            "member_id":\(member?.description ?? "null")},"incarnation":\(note?.incarnation ?? 0),"state":"\(found.text(3))"}
            """
        let roundTrip = hasCorrosionForms ? note?.leastRoundTrip : nil
        return [found.value(0), found.value(1), .text(foca), roundTrip.map(Value.integer) ?? .null, found.value(hasCorrosionForms ? 5 : 4)]
    }
}
