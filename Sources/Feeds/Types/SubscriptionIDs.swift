/// The ids of one subscription, and the positions that each of them vouches for.
///
/// Every start may follow a disk rollback, after which the same change numbers stand for other changes. Each run of the agent therefore
/// gives a subscription a new id, and an earlier id covers only the changes that the log had when its run ended.
///
/// Corrosion's clients keep their first id for good. Such a client may also resume from a later change, but only if one with that id has
/// disconnected there or beyond.
struct SubscriptionIDs {
    struct Former: Hashable {
        let id: SubscriptionID
        /// The last change of its run.
        let end: UInt64
        /// The highest position that a disconnected client with this id can have.
        var reach: UInt64
        /// The connected clients that keep this id.
        var clients = 0
    }

    /// How many former ids a subscription keeps.
    static let limit = 16

    let current: SubscriptionID
    /// Most recently used first.
    private(set) var former: [Former] = []
    /// False until a client has learned `current`.
    var isAnnounced = true
    /// The `reach` of `current`.
    private var reach: UInt64 = 0

    init(_ id: SubscriptionID) { current = id }

    init(_ id: SubscriptionID, after former: [Former]) { (current, self.former, isAnnounced) = (id, former, false) }

    /// The newest id that a client can know comes first.
    var all: [SubscriptionID] { isAnnounced ? [current] + former.map(\.id) : former.map(\.id) + [current] }

    /// Whether a client that has the changes up to `position` got them from this history.
    ///
    /// - Parameter renews: the client replaces its id with that of each response.
    func covers(_ position: UInt64, of id: SubscriptionID, renews: Bool) -> Bool {
        guard let known = former.first(where: { $0.id == id }) else { return id == current }
        return position <= (renews ? known.end : known.reach)
    }

    /// The same for a client that names no id.
    func covers(_ position: UInt64) -> Bool { position <= reach || former.contains { position <= $0.reach } }

    /// Counts a client that keeps a former id. Returns the id's new state.
    mutating func connect(_ id: SubscriptionID) -> Former? { change(id) { $0.clients += 1 } }

    /// Notes how far a client had got when it left. Returns the new state of its id, if that is a former one.
    mutating func disconnect(_ id: SubscriptionID, at position: UInt64) -> Former? {
        if id == current { reach = max(reach, position) }
        return change(id) { ($0.clients, $0.reach) = ($0.clients - 1, max($0.reach, position)) }
    }

    private mutating func change(_ id: SubscriptionID, _ body: (inout Former) -> Void) -> Former? {
        guard let index = former.firstIndex(where: { $0.id == id }) else { return nil }
        body(&former[index])
        return former[index]
    }
}
