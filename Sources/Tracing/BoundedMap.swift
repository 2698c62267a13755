import PatinaProtocol

/// A dictionary that keeps only the entries of its latest `limit` insertions.
struct BoundedMap<Key: Hashable, Element> {
    private let limit: Int
    private var elements: [Key: Element] = [:]
    private var order = Queue<Key>()

    init(limit: Int) { self.limit = limit }

    var count: Int { elements.count }

    subscript(key: Key) -> Element? {
        get { elements[key] }
        set {
            guard let newValue else {
                elements[key] = nil
                return
            }
            guard elements.updateValue(newValue, forKey: key) == nil else { return }
            order.append(key)
            if order.count > limit, let oldest = order.popFirst() { elements[oldest] = nil }
        }
    }
}
