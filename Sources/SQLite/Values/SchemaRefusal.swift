/// Everything in schema files that Patina does not take, found in one go, and the statements that it takes instead.
public struct SchemaRefusal: Hashable, Sendable, CustomStringConvertible {
    /// One thing that is wrong.
    public struct Violation: Hashable, Sendable {
        public var file: String
        /// From 1.
        public var line: Int
        /// The table that it is about; nil when it is about none.
        public var table: String?
        /// What is wrong, why, and what to do.
        public var message: String
        /// It is about a `Lookalike`.
        package var isLookalike: Bool

        package init(file: String, line: Int, table: String? = nil, message: String, isLookalike: Bool = false) {
            (self.file, self.line, self.table, self.message, self.isLookalike) = (file, line, table, message, isLookalike)
        }
    }

    /// A statement that is accepted in the place of a refused one.
    public struct Rewrite: Hashable, Sendable {
        public var file: String
        /// Where the refused statement begins. From 1.
        public var line: Int
        public var table: String
        /// With its semicolon; more statements, such as indexes, may follow.
        public var text: String

        package init(file: String, line: Int, table: String, text: String) {
            (self.file, self.line, self.table, self.text) = (file, line, table, text)
        }
    }

    /// In the order of the files, and by line within a file. Never empty.
    public var violations: [Violation]
    /// In the same order.
    public var rewrites: [Rewrite]

    package init(violations: [Violation], rewrites: [Rewrite]) { (self.violations, self.rewrites) = (violations, rewrites) }

    /// The tables can be replicated, although their names are probably not the intended ones.
    package var isOnlyOfLookalikes: Bool { violations.allSatisfy(\.isLookalike) }

    /// What `description` shows of each kind, so that an answer or a log line stays readable. `patina schema check` shows all.
    public static let shownViolations = 200
    /// Bytes of rewritten statements in `description`.
    public static let shownRewriteBytes = 64 * 1_024

    /// A line for each violation, then the rewritten statements.
    public var description: String {
        var result = violations.prefix(Self.shownViolations).map(\.description).joined(separator: "\n")
        if violations.count > Self.shownViolations {
            result += "\nand \(violations.count - Self.shownViolations) more: patina schema check lists all"
        }
        var (bytes, shown) = (0, 0)
        for rewrite in rewrites {
            bytes += rewrite.text.utf8.count
            guard bytes <= Self.shownRewriteBytes else { break }
            result += "\n\n\(rewrite)"
            shown += 1
        }
        if shown < rewrites.count { result += "\n\n\(rewrites.count - shown) more can be rewritten: patina schema check prints them" }
        return result
    }
}

extension SchemaRefusal.Violation: CustomStringConvertible {
    public var description: String { "\(file):\(line): \(message)" }
}

extension SchemaRefusal.Rewrite: CustomStringConvertible {
    public var description: String { "\(file):\(line): this is accepted instead:\n\n\(text)" }
}
