/// The members of which queries do not see yet what the node knows.
struct UnseenMembers: Sendable {
    /// How long a change may wait for others that decides nothing: a suspicion, an objection to one, another distance.
    static let patience = Duration.milliseconds(500)

    private var places: [MemberTable.Place] = []
    private var forgotten: [ActorID] = []
    /// When the first of them changed; nil when there is none.
    private var since: Instant?
    /// A member came, went down or left: queries must see it at once.
    private var isUrgent = false
    /// False: there are no queries.
    private var isWanted = true

    init(isWanted: Bool = true) { self.isWanted = isWanted }

    mutating func note(_ place: MemberTable.Place, isUrgent: Bool, now: Instant) {
        guard isWanted else { return }
        if places.last != place { places.append(place) }
        if since == nil { since = now }
        if isUrgent { self.isUrgent = true }
    }

    mutating func noteForgotten(_ actor: ActorID, now: Instant) {
        guard isWanted else { return }
        forgotten.append(actor)
        if since == nil { since = now }
    }

    /// The places, each once, and who was forgotten, when it is time for queries to see them.
    mutating func take(now: Instant) -> (places: [MemberTable.Place], forgotten: [ActorID])? {
        guard let since, isUrgent || now - since >= Self.patience else { return nil }
        var unique: [MemberTable.Place] = []
        for place in places.sorted() where unique.last != place { unique.append(place) }
        let taken = (unique, forgotten)
        self = UnseenMembers()
        return taken
    }
}
