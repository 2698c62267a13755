/// What queries are to see of the members from now on: rows of `__patina_members`.
public struct MemberChanges: Hashable, Sendable {
    /// Members that are remembered no longer. Goes before `rows`: who was forgotten may be back.
    public var forgotten: [ActorID]
    /// Each member once.
    public var rows: [Row]

    public init(forgotten: [ActorID] = [], rows: [Row] = []) {
        self.forgotten = forgotten
        self.rows = rows
    }

    /// A member as a query sees it.
    public struct Row: Hashable, Sendable {
        public var record: MemberRecord
        public var state: Member.State
        /// Empty: nothing is known of those of its present run.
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

    /// Puts later changes behind these, and keeps of each member the last.
    public mutating func append(_ later: MemberChanges) {
        let known = Set(later.rows.map(\.record.actor) + later.forgotten)
        forgotten.removeAll { known.contains($0) }
        rows.removeAll { known.contains($0.record.actor) }
        forgotten += later.forgotten
        rows += later.rows
    }
}
