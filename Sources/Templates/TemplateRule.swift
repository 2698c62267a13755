import PatinaIO
import PatinaRhai

/// The configuration of one template: its source, its destination, and the command to run when the output changes.
public struct TemplateRule: Hashable, Sendable {
    public var source: String
    public var destination: String
    /// A program and its arguments; empty: nothing is run.
    public var command: [String] = []
    public var limits = ScriptLimits.templates
    /// For a template that an agent renders, the named token whose rights it has. If nil, it may read everything.
    package var tokenName: String?
    public static let limitNames = ScriptLimits.names

    public init(source: String, destination: String, command: String? = nil) throws(TemplateError) {
        guard !source.isEmpty, !destination.isEmpty else { throw TemplateError("a template needs a source and a destination") }
        self.source = source
        self.destination = destination
        if let command { self.command = try ShellWords.split(command) }
    }

    /// The memory that templates share when they render at the same time: the largest of their limits.
    public static func memoryPool(for rules: [TemplateRule]) -> ScriptMemoryPool { ScriptMemoryPool(for: rules.map(\.limits)) }

    /// Replaces the limits with the defaults for a process that may use this many bytes.
    package mutating func resetLimits(memory: Int) { limits = .templates(memory: memory) }

    /// A template that is only validated: `SOURCE`, or any form that `init(argument:)` accepts.
    public init(checked argument: String) throws(TemplateError) {
        guard !argument.contains(":") else {
            try self.init(argument: argument)
            return
        }
        try self.init(source: argument, destination: argument)
    }

    /// Reads `SOURCE:DESTINATION` or `SOURCE:DESTINATION:COMMAND`; the command may have colons of its own.
    public init(argument: String) throws(TemplateError) {
        let parts = argument.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false).map(String.init)
        guard parts.count >= 2, !parts[0].isEmpty, !parts[1].isEmpty else {
            throw TemplateError("'\(argument)' is not a valid template argument: write SOURCE:DESTINATION or SOURCE:DESTINATION:COMMAND")
        }
        try self.init(source: parts[0], destination: parts[1], command: parts.count > 2 && !parts[2].isEmpty ? parts[2] : nil)
    }
}

/// Why a template could not be rendered, as a message for its author.
public struct TemplateError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String
    /// True if a retry may help, because the agent did not respond or could not finish a query.
    public var isTemporary = false
    /// The limit that the rendering reached, with its value: `seconds = 60`.
    public var limit: String?
    /// True if a query named a table that does not exist.
    var isMissingTable = false
    /// True if the agent does not know a query's rows at present.
    var lacksRows = false

    init(_ description: String, isTemporary: Bool = false) {
        self.description = description
        self.isTemporary = isTemporary
    }
}

extension ScriptLimits {
    /// The default limits of a template, for the memory that the system allows this process.
    public static let templates = templates(memory: AvailableMemory.find().bytes)

    /// The default limits of a template: far above what files need, and lower where there is little memory.
    ///
    /// - Parameter memory: the bytes that the whole process may use.
    public static func templates(memory: Int) -> ScriptLimits {
        var limits = ScriptLimits()
        limits.operations = 100_000_000
        limits.seconds = 60
        limits.memory = max(16 << 20, memory / 4)
        limits.stringSize = min(256 << 20, max(4 << 20, memory / 16))
        limits.arraySize = min(4_000_000, max(100_000, memory / 1_024))
        limits.mapSize = 1_000_000
        return limits
    }
}

/// Splits a command line into words as a shell does, honouring quotes and backslashes. Nothing is expanded.
package enum ShellWords {
    package static func split(_ text: String) throws(TemplateError) -> [String] {
        var words: [String] = []
        var word: String?
        var quote: Character?
        var characters = text.makeIterator()
        while let character = characters.next() {
            if character == "\\", quote != "'" {
                guard let next = characters.next() else { throw TemplateError("the command ends with a backslash: \(text)") }
                // Inside double quotes a backslash is literal, unless it escapes a special character.
                word = (word ?? "") + (quote != nil && !"\"\\$`".contains(next) ? "\\" : "") + String(next)
            } else if let open = quote {
                if character == open { quote = nil } else { word = (word ?? "") + String(character) }
            } else if character == "'" || character == "\"" {
                quote = character
                word = word ?? ""
            } else if character.isWhitespace {
                if let word { words.append(word) }
                word = nil
            } else {
                word = (word ?? "") + String(character)
            }
        }
        guard quote == nil else { throw TemplateError("the command has a quote that is never closed: \(text)") }
        if let word { words.append(word) }
        return words
    }
}
