/// Values by key, in ascending order of their keys: for a few entries, most of which are added at the end.
///
/// Looking up takes a binary search; inserting and removing in the middle moves what follows.
public struct SortedDictionary<Key: Comparable, Value> {
    /// In ascending order, without repetition.
    public private(set) var keys: [Key] = []
    /// In the order of `keys`.
    public private(set) var values: [Value] = []

    public init() {}

    /// The value under `key`; nil when there is none. Setting nil removes it.
    public subscript(key: Key) -> Value? {
        get {
            let index = keys.partitioningIndex { $0 >= key }
            return index < keys.count && keys[index] == key ? values[index] : nil
        }
        set {
            let index = keys.partitioningIndex { $0 >= key }
            let isKnown = index < keys.count && keys[index] == key
            switch newValue {
            case let value? where isKnown:
                values[index] = value
            case let value?:
                keys.insert(key, at: index)
                values.insert(value, at: index)
            case nil:
                if isKnown { removeSubrange(index..<(index + 1)) }
            }
        }
    }

    /// Changes the value under `key` in place; `initial` is put there first when there is none.
    package mutating func update<Result>(_ key: Key, initial: @autoclosure () -> Value, _ body: (inout Value) -> Result) -> Result {
        let index = keys.partitioningIndex { $0 >= key }
        if index == keys.count || keys[index] != key {
            keys.insert(key, at: index)
            values.insert(initial(), at: index)
        }
        return body(&values[index])
    }

    /// Removes the entries at these positions of `keys`.
    package mutating func removeSubrange(_ range: Range<Int>) {
        keys.removeSubrange(range)
        values.removeSubrange(range)
    }
}

extension SortedDictionary: Sequence {
    public struct Iterator: IteratorProtocol {
        private let entries: SortedDictionary
        private var position = 0

        fileprivate init(_ entries: SortedDictionary) { self.entries = entries }

        public mutating func next() -> (key: Key, value: Value)? {
            guard position < entries.count else { return nil }
            defer { position += 1 }
            return (entries.keys[position], entries.values[position])
        }
    }

    public func makeIterator() -> Iterator { Iterator(self) }
    public var underestimatedCount: Int { count }
    public var count: Int { keys.count }
    public var isEmpty: Bool { keys.isEmpty }
}

extension SortedDictionary: Equatable where Value: Equatable {}
extension SortedDictionary: Hashable where Key: Hashable, Value: Hashable {}
extension SortedDictionary: Sendable where Key: Sendable, Value: Sendable {}
