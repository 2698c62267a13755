/// An HCL syntax error. `line` and `column` count from 1, and the column is in bytes.
public struct HCLError: Error, Hashable, Sendable, CustomStringConvertible {
    public let line: Int
    public let column: Int
    /// What is wrong, and what to do about it.
    public let reason: String

    public var description: String { "\(reason) at line \(line) column \(column)" }
}
