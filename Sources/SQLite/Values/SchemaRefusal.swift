/// All problems found in a set of schema files, with corrected statements where they can be derived.
public struct SchemaRefusal: Hashable, Sendable, CustomStringConvertible {
    /// One problem.
    public struct Violation: Hashable, Sendable {
        public var file: String
        /// The line number, counting from 1.
        public var line: Int
        /// The affected table, if any.
        public var table: String?
        /// What is wrong, why, and what to do.
        public var message: String
        /// The problem is a `Lookalike` character.
        package var isLookalike: Bool

        package init(file: String, line: Int, table: String? = nil, message: String, isLookalike: Bool = false) {
            (self.file, self.line, self.table, self.message, self.isLookalike) = (file, line, table, message, isLookalike)
        }
    }

    /// A corrected version of a refused statement.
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

    /// The most violations that `description` lists, to keep responses and log lines readable. `patina schema check` lists all.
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
