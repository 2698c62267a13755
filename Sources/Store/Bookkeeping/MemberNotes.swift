import PatinaCore
import Synchronization

/// What `__corro_members` shows beyond the rows of `__patina_members`. A running node knows it, and no file has it.
package final class MemberNotes: Sendable {
    package struct Note: Hashable, Sendable {
        /// Stands for the member's present generation; a later one has a greater stamp.
        package var identity: HybridTimestamp
        package var incarnation: UInt64
        /// The shortest of the latest round trips, in whole milliseconds.
        package var leastRoundTrip: Int64?

        package init(identity: HybridTimestamp, incarnation: UInt64, leastRoundTrip: Int64?) {
            self.identity = identity
            self.incarnation = incarnation
            self.leastRoundTrip = leastRoundTrip
        }
    }

    private struct State {
        var cluster: UInt16
        /// As many as the node remembers members.
        var notes: [ActorID: Note] = [:]
    }

    private let member: UInt16?
    private let hasCorrosionForms: Bool
    private let state: Mutex<State>

    /// - Parameters:
    ///   - member: the `member_id` that all members have.
    ///   - hasCorrosionForms: true: `ts` is a time, `updated_at` a text, and `rtt_min` is there. False: a generation, seconds and NULL.
    package init(cluster: UInt16, member: UInt16?, hasCorrosionForms: Bool) {
        self.member = member
        self.hasCorrosionForms = hasCorrosionForms
        state = Mutex(State(cluster: cluster))
    }

    /// That of all members.
    package var cluster: UInt16 {
        get { state.withLock { $0.cluster } }
        set { state.withLock { $0.cluster = newValue } }
    }

    /// Nil forgets the member.
    package func set(_ note: Note?, of actor: ActorID) { state.withLock { $0.notes[actor] = note } }

    /// What `row` takes, of the other members.
    static let query = """
        SELECT actor, address, generation, CASE state WHEN 'alive' THEN 'Alive' WHEN 'suspect' THEN 'Suspect' ELSE 'Down' END, since / 1000,
            datetime(since / 1000, 'unixepoch') || printf('.%03d+00:00', since % 1000)
        FROM __patina_members WHERE actor IS NOT (\(SiteTable.ownActor)) ORDER BY actor
        """

    /// The row of `__corro_members` for one of `query`.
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
