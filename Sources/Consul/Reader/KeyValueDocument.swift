import PatinaHost
import PatinaJSON
import PatinaServices

/// What a read of the key-value store returns.
enum KeyValueForm: Hashable, Sendable {
    /// A JSON array of keys with their values and indexes.
    case entries
    /// One value, as it is.
    case raw
    /// A JSON array of keys. Each is cut after the first separator that follows the prefix, unless the separator is empty.
    case keys(separator: [UInt8])
}

/// Writes the body of a response from the key-value store, entry by entry, so that a large one can be streamed.
struct KeyValueDocument {
    private let form: KeyValueForm
    private let prefixBytes: Int
    private let isPretty: Bool
    private var writer: JSONWriter
    private var raw: [UInt8] = []
    /// The previous element of a list of keys.
    private var lastName: ArraySlice<UInt8>?
    /// No entry was added.
    private(set) var isEmpty = true

    init(_ topic: KeyValueTopic, _ form: KeyValueForm, isPretty: Bool) {
        writer = JSONWriter(capacity: form == .raw ? 0 : 512)
        self.form = form
        self.isPretty = isPretty
        prefixBytes = if case .prefix(let prefix) = topic { prefix.count } else { 0 }
    }

    /// The size of the JSON that has not been taken yet.
    var pendingBytes: Int { writer.bytes.count }

    var needsValues: Bool { if case .keys = form { false } else { true } }

    /// Adds entries in the order of their keys.
    ///
    /// - Parameter cell: if the form needs values, an entry without one is left out.
    mutating func add(_ entry: KeyValueEntry, _ cell: KeyValueCell?) {
        if case .keys(let separator) = form { return add(key: entry.key, separator) }
        guard let cell else { return }
        guard form == .entries else {
            (raw, isEmpty) = (cell.value, false)
            return
        }
        beginElement()
        member("{", "LockIndex")
        writer.raw("0")
        member(",", "Key")
        writer.text(entry.key)
        member(",", "Flags")
        writer.integer(cell.flags)
        member(",", "Value")
        if cell.value.isEmpty { writer.null() } else { writer.text(cell.value.withUnsafeBytes { Base64.encoded($0) }) }
        member(",", "CreateIndex")
        writer.integer(entry.createIndex)
        member(",", "ModifyIndex")
        writer.integer(entry.modifyIndex)
        writer.raw(isPretty ? "\n    }" : "}")
    }

    private mutating func add(key: [UInt8], _ separator: [UInt8]) {
        let start = separator.isEmpty ? nil : (prefixBytes..<key.count).first { key[$0...].starts(with: separator) }
        let name = key[..<(start.map { $0 + separator.count } ?? key.count)]
        guard name != lastName else { return }
        lastName = name
        beginElement()
        name.withUnsafeBytes { writer.text($0) }
    }

    private mutating func beginElement() {
        writer.raw(isEmpty ? "[" : ",")
        if isPretty { writer.raw("\n    ") }
        isEmpty = false
    }

    private mutating func member(_ punctuation: StaticString, _ name: StaticString) {
        writer.raw(punctuation)
        writer.raw(isPretty ? "\n        \"" : "\"")
        writer.raw(name)
        writer.raw(isPretty ? "\": " : "\":")
    }

    /// Returns what was written since the last call.
    mutating func take() -> [UInt8] { writer.take() }

    /// Returns the rest of the body.
    mutating func finish() -> [UInt8] {
        guard form != .raw else { return raw }
        writer.raw(isEmpty ? "[]" : isPretty ? "\n]" : "]")
        if isPretty { writer.raw("\n") }
        return writer.take()
    }
}
