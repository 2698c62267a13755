/// The containers that wait to be read.
///
/// An event makes a read urgent, but only every second read may skip the queue. With a slow engine, the events of some containers would
/// otherwise keep the others from being read.
struct ContainerReadQueue {
    /// The one that has waited longest is last.
    private var order: [String] = []
    private var waiting: Set<String> = []
    private var urgent: Set<String> = []
    private var maySkip = true

    var count: Int { order.count }

    /// Those that are already waiting keep their places.
    mutating func add(_ ids: Set<String>, areUrgent: Bool) {
        order.insert(contentsOf: ids.subtracting(waiting).sorted(), at: 0)
        waiting.formUnion(ids)
        if areUrgent { urgent.formUnion(ids) }
    }

    mutating func next(except busy: Set<String>) -> String? {
        guard let oldest = order.lastIndex(where: { !busy.contains($0) }) else { return nil }
        let index = maySkip && !urgent.isEmpty ? order.lastIndex { urgent.contains($0) && !busy.contains($0) } ?? oldest : oldest
        maySkip = index == oldest
        waiting.remove(order[index])
        urgent.remove(order[index])
        return order.remove(at: index)
    }
}
