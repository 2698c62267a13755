/// A value of a TOML document.
public indirect enum TOMLValue: Hashable, Sendable {
    case string(String)
    case integer(Int64)
    case float(Double)
    case boolean(Bool)
    /// A date, a time or both, as it was written.
    case dateTime(String)
    case array([TOMLValue])
    case table(TOMLTable)
}

/// A TOML table. It keeps its keys in order of first appearance, each with its line number.
public struct TOMLTable: Hashable, Sendable {
    public struct Entry: Hashable, Sendable {
        public var key: String
        public var value: TOMLValue
        /// Counts from 1.
        public var line: Int
    }

    public var entries: [Entry]

    public init(entries: [Entry] = []) { self.entries = entries }

    /// The value of a key with the same code points; nil when there is none.
    public subscript(key: String) -> TOMLValue? { entries.first { $0.key.utf8.elementsEqual(key.utf8) }?.value }
}

/// A TOML syntax error. Line and column count from 1, and columns are in bytes.
public struct TOMLError: Error, Hashable, Sendable, CustomStringConvertible {
    public let line: Int
    public let column: Int
    public let reason: String
    /// The text of a value that appears in `reason`, if any, so that callers can redact it.
    public var value: String?

    public var description: String { "line \(line), column \(column): \(reason)" }
}
