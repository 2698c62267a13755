/// The index of each topic's last change, and the topics whose waiters have yet to be woken.
struct TopicIndexes {
    private var indexes: [CatalogueTopic: UInt64] = [:]
    /// The index of the topics without an entry. It is at least that of every forgotten change.
    private var floor: UInt64
    /// The topics of services and hosts that no longer exist. They are remembered, so that other topics keep their index.
    private var extinct: Set<CatalogueTopic> = []
    private var changed: Set<CatalogueTopic> = []

    /// Beyond this number, all extinct topics are forgotten.
    static let extinctLimit = 4_096

    init(index: UInt64) {
        floor = index
        for topic in [CatalogueTopic.services, .nodes, .checks, .queries] { indexes[topic] = index }
        indexes[.nothing] = 1
    }

    subscript(topic: CatalogueTopic) -> UInt64 { indexes[topic] ?? floor }

    mutating func touch(_ topic: CatalogueTopic, at index: UInt64) {
        indexes[topic] = index
        changed.insert(topic)
        if !extinct.isEmpty { extinct.remove(topic) }
    }

    /// Call when the subject of a topic is gone.
    mutating func retire(_ topic: CatalogueTopic, at index: UInt64) {
        guard indexes[topic] != nil, extinct.insert(topic).inserted, extinct.count > Self.extinctLimit else { return }
        // unordered: all are deleted.
        for topic in extinct { indexes[topic] = nil }
        (extinct, floor) = ([], index)
    }

    var hasChangedHealth: Bool { changed.contains { if case .health = $0 { true } else { false } } }

    mutating func takeChanged() -> Set<CatalogueTopic> {
        defer { changed = [] }
        return changed
    }
}
