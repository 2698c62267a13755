/// An update of `__patina_members`, the table that shows the cluster's members to SQL queries.
public struct MemberChanges: Hashable, Sendable {
    /// The members to delete. Apply this before `rows`, because a forgotten member may have returned.
    public var forgotten: [ActorID]
    /// The members to insert or update, each once.
    public var rows: [Row]

    public init(forgotten: [ActorID] = [], rows: [Row] = []) {
        self.forgotten = forgotten
        self.rows = rows
    }

    /// One row of the table.
    public struct Row: Hashable, Sendable {
        public var record: MemberRecord
        public var state: Member.State
        /// Empty if the attributes of the member's current process are not known.
        public var attributes: MemberAttributes
        /// The class of its round-trip time, 0 to 5; nil before the first measurement.
        public var roundTripClass: Int?

        public init(record: MemberRecord, state: Member.State, attributes: MemberAttributes, roundTripClass: Int?) {
            self.record = record
            self.state = state
            self.attributes = attributes
            self.roundTripClass = roundTripClass
        }
    }

    /// Appends later changes, keeping only the last change of each member.
    public mutating func append(_ later: MemberChanges) {
        let known = Set(later.rows.map(\.record.actor) + later.forgotten)
        forgotten.removeAll { known.contains($0) }
        rows.removeAll { known.contains($0.record.actor) }
        forgotten += later.forgotten
        rows += later.rows
    }
}
