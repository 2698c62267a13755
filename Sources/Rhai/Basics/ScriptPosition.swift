/// A position in source text. Line and column count from 1, and are 0 if unknown.
public struct ScriptPosition: Hashable, Sendable {
    public let line: Int
    public let column: Int

    public static let none = ScriptPosition(line: 0, column: 0)

    public init(line: Int, column: Int) {
        self.line = line
        self.column = column
    }

    public var isKnown: Bool { line > 0 }
}
