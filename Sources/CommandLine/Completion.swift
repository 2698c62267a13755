/// Computes shell completions. The completion scripts call the executable each time, so they never go out of date.
enum Completion {
    /// The first argument of a completion request. The words up to the cursor follow it, without the program's name.
    static let request = "---complete"
    /// A response line that tells the shell to complete file names.
    static let files = ":files"

    /// Returns one candidate per line: the word, a tab and its description.
    static func answer(to words: ArraySlice<String>, root: any ParsableCommand.Type, style: ParsingStyle) -> String {
        var scope = CommandScope(root: root, style: style)
        var awaiting: CommandScope.Entry?
        var arguments = 0
        var isLiteral = false
        for word in words.dropLast() {
            if awaiting != nil {
                awaiting = nil
            } else if !isLiteral, word.looksLikeOption {
                isLiteral = word == "--"
                awaiting = scope.entry(named: word).flatMap { $0.parameter.kind == .option ? $0 : nil }
            } else if let next = scope.descended(to: word) {
                scope = next
            } else if scope.subcommands.isEmpty {
                arguments += 1
            } else if word != "help" {
                return ""
            }
        }

        let last = words.last ?? ""
        if let awaiting { return values(of: awaiting) }
        if !isLiteral, last.hasPrefix("-") {
            let name = last.prefix { $0 != "=" }
            if name.count < last.count { return scope.entry(named: String(name)).map(values) ?? "" }
            return lines(options(of: scope), beginning: last)
        }
        if !scope.subcommands.isEmpty {
            return lines(scope.subcommands.map { ($0.configuration.commandName, $0.configuration.abstract) }, beginning: last)
        }
        if let argument = scope.argument(after: arguments) { return values(of: argument) }
        return isLiteral ? "" : lines(options(of: scope), beginning: last)
    }

    private static func values(of entry: CommandScope.Entry) -> String { entry.parameter.isText ? files : "" }

    private static func options(of scope: CommandScope) -> [(String, String)] {
        scope.offered.flatMap { entry in
            entry.names.filter { $0.hasPrefix("--") }.map { ($0, entry.parameter.help.abstract) }
        }
    }

    private static func lines(_ candidates: [(word: String, meaning: String)], beginning: String) -> String {
        candidates.filter { $0.word.hasPrefix(beginning) }.map { "\($0.word)\t\($0.meaning)" }.joined(separator: "\n")
    }
}
