/// A script's object map. Keys are compared and ordered by their bytes, without Unicode normalisation.
public struct ScriptMap {
    struct Key: Hashable {
        let text: String

        static func == (left: Key, right: Key) -> Bool { left.text.hasSameBytes(as: right.text) }

        func hash(into hasher: inout Hasher) {
            if text.utf8.withContiguousStorageIfAvailable({ hasher.combine(bytes: UnsafeRawBufferPointer($0)) }) == nil {
                for byte in text.utf8 { hasher.combine(byte) }
            }
        }
    }

    private(set) var values: [Key: ScriptValue] = [:]
    private var keyBytes = 0

    public init() {}

    public init(_ items: [(String, ScriptValue)]) {
        values.reserveCapacity(items.count)
        for (key, value) in items { self[key] = value }
    }

    public var count: Int { values.count }
    public var isEmpty: Bool { values.isEmpty }
    /// The memory of the table, which is at most three quarters full, and of the keys.
    var bytes: Int { values.capacity * MemoryLayout<(Key, ScriptValue)>.stride * 4 / 3 + keyBytes }

    public subscript(key: String) -> ScriptValue? {
        get { values[Key(text: key)] }
        set {
            let before = values.count
            values[Key(text: key)] = newValue
            keyBytes += (values.count - before) * key.utf8.count
        }
    }

    mutating func remove(_ key: String) -> ScriptValue? {
        defer { self[key] = nil }
        return self[key]
    }

    mutating func changeEach(_ body: (inout ScriptValue) -> Void) {
        var place = values.startIndex
        while place != values.endIndex {
            body(&values.values[place])
            values.formIndex(after: &place)
        }
    }

    /// Modifies a value in place. Returns false if the key is missing.
    mutating func change(_ key: String, _ body: (inout ScriptValue) throws(Unwind) -> Void) throws(Unwind) -> Bool {
        guard let place = values.index(forKey: Key(text: key)) else { return false }
        try body(&values.values[place])
        return true
    }

    /// The entries, in the order of their keys.
    public var items: [(key: String, value: ScriptValue)] {
        values.map { (key: $0.key.text, value: $0.value) }.sorted { $0.key.precedes($1.key) }
    }

    /// The other's values win.
    mutating func merge(_ other: ScriptMap) { for (key, value) in other.values { self[key.text] = value } }

    /// Adds the entries of another map. Where both have a key, this map's value is kept.
    mutating func fill(from other: ScriptMap) { for (key, value) in other.values where values[key] == nil { self[key.text] = value } }
}

extension String {
    /// Scripts compare strings by code point, whereas Swift's `==` uses canonical equivalence.
    func hasSameBytes(as other: String) -> Bool {
        guard utf8.count == other.utf8.count else { return false }
        let same = utf8.withContiguousStorageIfAvailable { left in
            other.utf8.withContiguousStorageIfAvailable { right in left.elementsEqual(right) }
        }
        return (same ?? nil) ?? utf8.elementsEqual(other.utf8)
    }

    func precedes(_ other: String) -> Bool { utf8.lexicographicallyPrecedes(other.utf8) }
}
