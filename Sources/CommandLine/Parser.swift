import PatinaTOML

/// The result of parsing a command line.
public enum ParsedCommand {
    /// To run a command, whose properties have their values.
    case run(any ParsableCommand)
    /// To print this to standard output: help, the version, completions.
    case show(String)
}

/// An invalid command line.
public struct UsageError: Error, CustomStringConvertible {
    /// The error and the usage line, for standard error, without a final newline.
    public let description: String
}

extension ParsableCommand {
    /// Parses a command line with this command as the root.
    ///
    /// - Parameters:
    ///   - arguments: the words after the program's name.
    ///   - columns: the width of the help text.
    public static func parse(
        _ arguments: [String], columns: Int = Terminal.columns, manner: Manner = .own
    ) throws(UsageError) -> ParsedCommand {
        if arguments.first == Completion.request { return .show(Completion.answer(to: arguments.dropFirst(), root: self, manner: manner)) }
        var parser = Parser(root: self, arguments: arguments, columns: columns, manner: manner)
        return try parser.run()
    }
}

/// Parses the arguments of a command line into the properties of the selected command.
private struct Parser {
    /// A parsing error, with the help of the parameter that it concerns.
    private struct Mistake: Error {
        let message: String
        let help: String?

        init(_ message: String, about entry: Level.Entry? = nil) {
            self.message = message
            help = entry.flatMap { $0.isVisible ? "\($0.spelling)  \($0.explanation)" : nil }
        }
    }

    private let root: any ParsableCommand.Type
    private var level: Level
    private var rest: ArraySlice<String>
    private let columns: Int
    /// Arguments that this level got.
    private var argumentCount = 0
    /// Options and flags that this level got.
    private var given: Set<[String]> = []
    /// True after `--`, when no word is treated as an option.
    private var isLiteral = false
    /// True after the word `help`, which shows the help of the command that follows.
    private var isExplaining = false

    init(root: any ParsableCommand.Type, arguments: [String], columns: Int, manner: Manner) {
        self.root = root
        level = Level(root: root, manner: manner)
        rest = arguments[...]
        self.columns = columns
    }

    mutating func run() throws(UsageError) -> ParsedCommand {
        do {
            while let word = rest.popFirst() {
                if isLiteral || !isOption(word) {
                    try takeArgument(word)
                } else if word == "--" {
                    isLiteral = true
                } else if word.hasPrefix("--") {
                    try takeLong(word)
                } else {
                    try takeShort(word)
                }
                if let answer { return .show(answer) }
            }
            if isExplaining { return .show(help) }
            if level.subcommands.isEmpty { return .run(try finished()) }
        } catch {
            // Show the help if it was requested, even if other arguments are invalid.
            if !isLiteral, rest.prefix(while: { $0 != "--" }).contains(where: { $0 == "-h" || $0 == "--help" }) { return .show(help) }
            throw UsageError(description: explained(error))
        }
        // A group cannot run, so its help, which lists the subcommands, is the error.
        throw UsageError(description: help)
    }

    private var help: String { HelpText(level: level, columns: columns).text }

    /// The output that one of the common options requests.
    private var answer: String? {
        if level.options.help { return help }
        if level.options.version { return level.manner.version ?? root.configuration.version }
        return level.options.generateCompletionScript?.script(for: level.path[0])
    }

    // MARK: Words

    private func isOption(_ word: String) -> Bool { level.manner.followsClap ? word.hasPrefix("-") && word != "-" : word.looksLikeOption }

    private mutating func takeArgument(_ word: String) throws(Mistake) {
        guard level.subcommands.isEmpty else { return try descend(word) }
        guard let entry = level.argument(after: argumentCount) else { throw Mistake("unexpected argument '\(word)'") }
        argumentCount += 1
        try give(word, to: entry)
    }

    private mutating func descend(_ word: String) throws(Mistake) {
        if let next = level.descended(to: word) {
            level = next
            given = []
        } else if word == "help" {
            isExplaining = true
        } else {
            let names = level.subcommands.map { $0.configuration.commandName }
            let meant = Spelling.nearest(to: word, among: names).map { "; did you mean '\((level.path + [$0]).joined(separator: " "))'?" }
            throw Mistake("there is no command '\((level.path + [word]).joined(separator: " "))'\(meant ?? "")")
        }
    }

    /// `--name`, `--name VALUE` or `--name=VALUE`.
    private mutating func takeLong(_ word: String) throws(Mistake) {
        let mark = word.utf8.firstIndex(of: UInt8(ascii: "="))
        let name = String(word[..<(mark ?? word.endIndex)])
        let value = mark.map { String(word[word.utf8.index(after: $0)...]) }
        guard let entry = level.entry(named: name) else { throw unknown(name) }
        if entry.parameter.kind == .option {
            if let value { try give(value, to: entry) } else { try give(next(for: entry), to: entry) }
        } else if value == nil {
            try give("", to: entry)
        } else {
            throw Mistake("'\(name)' takes no value", about: entry)
        }
    }

    /// Flags of one letter in a row, or with an option as the last: `-n 3`, `-n3` or `-n=3`.
    private mutating func takeShort(_ word: String) throws(Mistake) {
        var letters = word.dropFirst()
        while let letter = letters.popFirst() {
            guard let entry = level.entry(named: "-\(letter)") else { throw unknown("-\(letter)") }
            if entry.parameter.kind == .option {
                return try give(letters.isEmpty ? next(for: entry) : String(letters.trimmingPrefix("=")), to: entry)
            }
            try give("", to: entry)
        }
    }

    /// Takes the option's value from the next word.
    private mutating func next(for entry: Level.Entry) throws(Mistake) -> String {
        if let alone = entry.parameter.valueAlone, !hasSpareWord { return alone }
        guard let word = rest.first, !isOption(word) else {
            var message = "missing value for '\(entry.spelling)'"
            if let word = rest.first, word != "--", level.entry(named: word) == nil {
                message += "; one that begins with a dash is written \(entry.names.last ?? "")='\(word)'"
            }
            throw Mistake(message, about: entry)
        }
        rest.removeFirst()
        return word
    }

    /// Whether the next word is neither an option nor needed by a required argument.
    private var hasSpareWord: Bool {
        guard let first = rest.first, !isOption(first) else { return false }
        let before = rest.prefix { $0 != "--" }
        let plain = zip([""] + before, before).count { former, word in
            !isOption(word) && level.entry(named: former)?.parameter.kind != .option
        }
        let missing = level.entries.count { $0.parameter.kind == .argument && $0.parameter.isRequired && !$0.parameter.isGiven }
        return plain + rest.dropFirst(before.count + 1).count > missing
    }

    private mutating func give(_ text: String, to entry: Level.Entry) throws(Mistake) {
        if level.manner.followsClap, entry.parameter.kind != .argument, !entry.parameter.isRepeated, !given.insert(entry.names).inserted {
            throw Mistake("'\(entry.spelling)' is given more than once", about: entry)
        }
        do {
            try entry.parameter.take(text)
        } catch {
            throw Mistake("\(entry.names.last ?? entry.spelling): \(error)", about: entry)
        }
    }

    private func unknown(_ name: String) -> Mistake {
        let names = level.offered.flatMap(\.names).filter { $0.hasPrefix("--") }
        let meant = name.hasPrefix("--") ? Spelling.nearest(to: name, among: names) : nil
        return Mistake("unknown option '\(name)'\(meant.map { "; did you mean '\($0)'?" } ?? "")")
    }

    // MARK: The end

    /// Checks that all required parameters are present, and returns the validated command.
    private func finished() throws(Mistake) -> any ParsableCommand {
        if let missing = level.entries.first(where: { $0.parameter.isRequired && !$0.parameter.isGiven }) {
            throw Mistake("missing argument '\(missing.spelling)'", about: missing)
        }
        do {
            try level.validate()
        } catch {
            throw Mistake("\(error)")
        }
        return level.command
    }

    private func explained(_ mistake: Mistake) -> String {
        var lines = ["error: \(mistake.message)"]
        if let help = mistake.help { lines.append("Help:  \(help)") }
        lines.append("Usage: \(level.usage.joined(separator: " "))")
        lines.append("  See '\(level.path.joined(separator: " ")) --help' for more information.")
        return lines.joined(separator: "\n")
    }
}

extension String {
    /// True for what begins with a dash, except for the dash alone and for negative numbers.
    var looksLikeOption: Bool {
        let bytes = utf8
        guard bytes.count > 1, bytes.first == UInt8(ascii: "-") else { return false }
        let second = bytes[bytes.index(after: bytes.startIndex)]
        return !(UInt8(ascii: "0")...UInt8(ascii: "9")).contains(second) && second != UInt8(ascii: ".")
    }
}
