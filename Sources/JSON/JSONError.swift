/// Why JSON input was rejected, with the position of the problem.
public struct JSONError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of error. The HTTP API responds with 400 to the first and 422 to the second.
    public enum Kind: Hashable, Sendable {
        /// The text is not JSON.
        case syntax
        /// The text is JSON, but not of the form that was expected.
        case shape
    }

    public let kind: Kind
    /// What is wrong, as a clause without a position.
    public let reason: String
    /// Where, in bytes from the start of the text.
    public let offset: Int
    /// Line and column both count from 1, and columns are in bytes.
    public let line: Int
    public let column: Int

    init(_ kind: Kind, _ reason: String, offset: Int, line: Int, column: Int) {
        self.kind = kind
        self.reason = reason
        self.offset = offset
        self.line = line
        self.column = column
    }

    public var description: String { "\(reason) at line \(line) column \(column)" }
}
