/// A dictionary that iterates in ascending key order, and so deterministically. It suits few entries, or entries that are mostly appended.
///
/// A lookup is a binary search. Inserting or removing in the middle moves the entries that follow.
public struct SortedDictionary<Key: Comparable, Value> {
    /// In ascending order, without duplicates.
    @inlinable public var keys: [Key] { storedKeys }
    /// The values, in the order of `keys`.
    @inlinable public var values: [Value] { storedValues }

    @usableFromInline var storedKeys: [Key] = []
    @usableFromInline var storedValues: [Value] = []

    @inlinable
    public init() {}

    /// The value under `key`; nil when there is none. Setting nil removes it.
    @inlinable
    public subscript(key: Key) -> Value? {
        get {
            let index = storedKeys.partitioningIndex { $0 >= key }
            return index < storedKeys.count && storedKeys[index] == key ? storedValues[index] : nil
        }
        set {
            let index = storedKeys.partitioningIndex { $0 >= key }
            let isKnown = index < storedKeys.count && storedKeys[index] == key
            switch newValue {
            case let value? where isKnown:
                storedValues[index] = value
            case let value?:
                storedKeys.insert(key, at: index)
                storedValues.insert(value, at: index)
            case nil:
                if isKnown { removeSubrange(index..<(index + 1)) }
            }
        }
    }

    /// Mutates the value under `key` in place, inserting `initial` first if there is none.
    @inlinable
    package mutating func update<Result>(_ key: Key, initial: @autoclosure () -> Value, _ body: (inout Value) -> Result) -> Result {
        let index = storedKeys.partitioningIndex { $0 >= key }
        if index == storedKeys.count || storedKeys[index] != key {
            storedKeys.insert(key, at: index)
            storedValues.insert(initial(), at: index)
        }
        return body(&storedValues[index])
    }

    /// Removes the entries at these positions of `keys`.
    @inlinable
    package mutating func removeSubrange(_ range: Range<Int>) {
        storedKeys.removeSubrange(range)
        storedValues.removeSubrange(range)
    }
}

extension SortedDictionary: Sequence {
    public struct Iterator: IteratorProtocol {
        @usableFromInline let entries: SortedDictionary
        @usableFromInline var position = 0

        @inlinable
        init(_ entries: SortedDictionary) { self.entries = entries }

        @inlinable
        public mutating func next() -> (key: Key, value: Value)? {
            guard position < entries.count else { return nil }
            defer { position += 1 }
            return (entries.storedKeys[position], entries.storedValues[position])
        }
    }

    @inlinable
    public func makeIterator() -> Iterator { Iterator(self) }
    @inlinable
    public var underestimatedCount: Int { count }
    @inlinable
    public var count: Int { storedKeys.count }
    @inlinable
    public var isEmpty: Bool { storedKeys.isEmpty }
}

extension SortedDictionary: Equatable where Value: Equatable {}
extension SortedDictionary: Hashable where Key: Hashable, Value: Hashable {}
extension SortedDictionary: Sendable where Key: Sendable, Value: Sendable {}
