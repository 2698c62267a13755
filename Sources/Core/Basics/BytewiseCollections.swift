/// A set of strings that are compared by their bytes. It can be listed only in sorted order, which is deterministic.
package struct BytewiseSet: Hashable, Sendable, ExpressibleByArrayLiteral {
    private var members: Set<Bytewise<String>> = []

    package init() {}

    package init(_ texts: some Sequence<String>) { formUnion(texts) }

    package init(arrayLiteral texts: String...) { self.init(texts) }

    package var count: Int { members.count }
    package var isEmpty: Bool { members.isEmpty }

    package func contains(_ text: String) -> Bool { members.contains(Bytewise(text)) }

    package func isDisjoint(with texts: some Sequence<String>) -> Bool { !texts.contains(where: contains) }

    package func sorted() -> [String] { members.sorted().map(\.wrappedValue) }

    @discardableResult
    package mutating func insert(_ text: String) -> (inserted: Bool, memberAfterInsert: String) {
        (members.insert(Bytewise(text)).inserted, text)
    }

    package mutating func formUnion(_ texts: some Sequence<String>) { for text in texts { members.insert(Bytewise(text)) } }

    package mutating func remove(_ text: String) { members.remove(Bytewise(text)) }
}

/// A dictionary whose keys are strings that are compared by their bytes. Its keys can be listed only in sorted order.
@usableFromInline package struct BytewiseDictionary<Value>: ExpressibleByDictionaryLiteral {
    @usableFromInline var entries: [Bytewise<String>: Value] = [:]

    @inlinable package init() {}

    /// If a key is repeated, its first value is kept.
    package init(_ pairs: some Sequence<(String, Value)>) {
        for (key, value) in pairs where self[key] == nil { self[key] = value }
    }

    @usableFromInline package init(dictionaryLiteral pairs: (String, Value)...) { self.init(pairs) }

    @inlinable package var isEmpty: Bool { entries.isEmpty }
    package var sortedKeys: [String] { entries.keys.sorted().map(\.wrappedValue) }

    // The accessors yield, so that a value is mutated in place and not copied.
    @inlinable package subscript(key: String) -> Value? {
        get { entries[Bytewise(key)] }
        _modify { yield &entries[Bytewise(key)] }
    }

    @inlinable package subscript(key: String, default initial: @autoclosure () -> Value) -> Value {
        get { entries[Bytewise(key), default: initial()] }
        _modify { yield &entries[Bytewise(key), default: initial()] }
    }

    @discardableResult
    package mutating func updateValue(_ value: Value, forKey key: String) -> Value? { entries.updateValue(value, forKey: Bytewise(key)) }

    @discardableResult
    package mutating func removeValue(forKey key: String) -> Value? { entries.removeValue(forKey: Bytewise(key)) }
}

extension BytewiseDictionary: Sendable where Value: Sendable {}
