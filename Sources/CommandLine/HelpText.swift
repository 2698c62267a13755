import Glibc

/// Renders the `--help` text of one command, wrapped to the width of the terminal.
struct HelpText {
    /// The column at which descriptions start.
    private static let indentation = 26

    let scope: CommandScope
    let columns: Int

    var text: String {
        let configuration = scope.configuration
        var parts = [broken("OVERVIEW: \(configuration.abstract)")]
        if !configuration.discussion.isEmpty { parts.append(broken(configuration.discussion)) }
        parts.append(broken(scope.usage, after: "USAGE: ", indentation: 7))

        let entries = scope.offered
        parts.append(section("ARGUMENTS", entries.filter { $0.parameter.kind == .argument }))
        let options = entries.filter { $0.parameter.kind != .argument }
        var titles: [String] = []
        for option in options where !option.section.isEmpty && !titles.contains(option.section) { titles.append(option.section) }
        for title in titles { parts.append(section(title.uppercased(), options.filter { $0.section == title })) }
        parts.append(section("OPTIONS", options.filter { $0.section.isEmpty }))

        if !scope.subcommands.isEmpty {
            parts.append((["SUBCOMMANDS:"] + configuration.sections.flatMap(rows)).joined(separator: "\n"))
            let path = (scope.path.prefix(1) + ["help"] + scope.path.dropFirst()).joined(separator: " ")
            parts.append("  See '\(path) <subcommand>' for detailed help.")
        }
        return parts.filter { !$0.isEmpty }.joined(separator: "\n\n")
    }

    /// Clap has no titles among its subcommands, and scripts may parse that list.
    private func rows(of section: CommandSection) -> [String] {
        if section.isBrief, !scope.style.imitatesClap {
            let names = section.subcommands.map { $0.configuration.commandName }.joined(separator: ", ")
            return ["", broken(names.split(separator: " "), after: " \(section.title): ", indentation: 4)]
        }
        let title = section.title.isEmpty || scope.style.imitatesClap ? [] : ["", " \(section.title):"]
        return title + section.subcommands.map { row($0.configuration.commandName, $0.configuration.abstract) }
    }

    private func section(_ title: String, _ entries: [CommandScope.Entry]) -> String {
        guard !entries.isEmpty else { return "" }
        let rows = entries.map { row(($0.names.dropLast() + [$0.spelling]).joined(separator: ", "), $0.explanation) }
        return (["\(title):"] + rows).joined(separator: "\n")
    }

    /// Formats a name and its description. The description starts on the next line if the name is too long.
    private func row(_ name: String, _ explanation: String) -> String {
        let lines = broken(
            named(explanation).split(separator: " "), after: String(repeating: " ", count: Self.indentation), indentation: Self.indentation)
        guard name.count + 4 <= Self.indentation else { return "  \(name)\n\(lines)" }
        return "  \(name)" + lines.dropFirst(name.count + 2)
    }

    /// Wraps paragraphs to the width of the terminal.
    private func broken(_ text: String) -> String {
        named(text).split(separator: "\n", omittingEmptySubsequences: false).map {
            broken($0.split(separator: " "), after: "", indentation: 0)
        }
        .joined(separator: "\n")
    }

    /// Replaces the program's name in examples with the name by which it was called.
    private func named(_ text: String) -> String { text.replacing("\(scope.declaredName) ", with: "\(scope.path[0]) ") }

    /// Joins words into lines that fit the terminal.
    private func broken(_ words: [some StringProtocol], after beginning: String, indentation: Int) -> String {
        var text = ""
        var line = beginning
        var isFirst = true
        for word in words {
            if !isFirst, line.count + 1 + word.count > columns {
                text += line + "\n"
                line = String(repeating: " ", count: indentation)
                isFirst = true
            }
            line += (isFirst ? "" : " ") + word
            isFirst = false
        }
        return text + line
    }
}

extension CommandScope {
    /// The usage line, in pieces that must not be split across lines.
    var usage: [String] {
        let parameters = entries.filter { $0.isVisible && $0.isInUsage }.map { entry in
            let spelling = entry.spelling + (entry.parameter.isRepeated ? " ..." : "")
            return entry.parameter.isRequired ? spelling : "[\(spelling)]"
        }
        return path + parameters + (subcommands.isEmpty ? [] : ["<subcommand>"])
    }
}

extension CommandScope.Entry {
    /// The description in the help, including the default.
    var explanation: String {
        let defaultText = parameter.defaultText
        return parameter.help.abstract + (defaultText.isEmpty ? "" : " (default: \(defaultText))")
    }
}

/// The terminal that this program writes to.
public enum Terminal {
    private static let usual = 80
    private static let narrowest = 40

    /// The width in columns: from `COLUMNS`, or from the terminal, or else 80.
    public static var columns: Int {
        if let text = getenv("COLUMNS"), let columns = Int(String(cString: text)) { return max(columns, narrowest) }
        var size = winsize()
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0 else { return usual }
        return max(Int(size.ws_col), narrowest)
    }
}
