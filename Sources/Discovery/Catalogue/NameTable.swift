import PatinaCore

/// Values by the name or ID of a host, service or check. Keys are equal only if their bytes are, as the keys of their rows in SQLite.
///
/// Unlike a `BytewiseDictionary`, it can be iterated without a sort, in an order that differs between runs.
package struct NameTable<Value>: Sequence, ExpressibleByDictionaryLiteral {
    private var entries: [Bytewise<String>: Value]

    package init(_ pairs: some Sequence<(String, Value)>, uniquingKeysWith choose: (Value, Value) -> Value) {
        entries = Dictionary(pairs.lazy.map { (Bytewise($0), $1) }, uniquingKeysWith: choose)
    }

    package init(dictionaryLiteral pairs: (String, Value)...) { self.init(pairs) { $1 } }

    package var count: Int { entries.count }
    package var isEmpty: Bool { entries.isEmpty }
    package var keys: [String] { entries.keys.map(\.wrappedValue) }
    package var values: Dictionary<Bytewise<String>, Value>.Values { entries.values }
    package var sortedKeys: [String] { entries.keys.sorted().map(\.wrappedValue) }
    package var sortedEntries: [(key: String, value: Value)] { entries.sorted { $0.key < $1.key }.map { ($0.wrappedValue, $1) } }

    package func makeIterator() -> some IteratorProtocol<(key: String, value: Value)> {
        entries.lazy.map { (key: $0.wrappedValue, value: $1) }.makeIterator()
    }

    package subscript(key: String) -> Value? {
        get { entries[Bytewise(key)] }
        _modify { yield &entries[Bytewise(key)] }
    }

    package subscript(key: String, default initial: @autoclosure () -> Value) -> Value {
        get { entries[Bytewise(key), default: initial()] }
        _modify { yield &entries[Bytewise(key), default: initial()] }
    }

    package mutating func updateValue(_ value: Value, forKey key: String) { entries.updateValue(value, forKey: Bytewise(key)) }

    package mutating func addIfAbsent(_ value: Value, for key: String) { if self[key] == nil { updateValue(value, forKey: key) } }

    package mutating func merge(_ other: Self, uniquingKeysWith choose: (Value, Value) -> Value) {
        entries.merge(other.entries, uniquingKeysWith: choose)
    }

    package func mapValues<Other>(_ transform: (Value) -> Other) -> NameTable<Other> {
        var result: NameTable<Other> = [:]
        result.entries = entries.mapValues(transform)
        return result
    }
}

extension NameTable: Sendable where Value: Sendable {}
extension NameTable: Equatable where Value: Equatable {}
