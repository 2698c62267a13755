/// One command on the path from the root to the command that runs, with all the options and arguments that are valid there.
struct CommandScope {
    /// A declared parameter with the names that its property gives it.
    struct Entry {
        let parameter: DeclaredParameter
        /// The names with their dashes, the long one last. An argument has none.
        var names: [String]
        let valueName: String
        /// The heading in the help, or empty for the default section.
        let section: String
        let isInUsage: Bool

        /// `--config <path>`, `--json` or `<file>`.
        var spelling: String {
            switch parameter.kind {
            case .flag: names.last ?? ""
            case .option: (names.last ?? "") + (parameter.valueAlone == nil ? " <\(valueName)>" : " [<\(valueName)>]")
            case .argument: "<\(valueName)>"
            }
        }

        var isVisible: Bool {
            if case .hidden = parameter.help.visibility { return false }
            return true
        }
    }

    let command: any ParsableCommand
    /// The command path, starting with the program's name.
    let path: [String]
    /// The parameters that the command declares.
    let entries: [Entry]
    /// The options that every command accepts.
    let common: [Entry]
    let options: CommonOptions
    let style: ParsingStyle
    /// The program's name in the root command's configuration.
    let declaredName: String
    /// The options inherited from parent commands.
    private let passed: [Entry]
    private let groups: [DeclaredGroup]

    var configuration: CommandConfiguration { type(of: command).configuration }
    var subcommands: [any ParsableCommand.Type] { configuration.subcommands }

    /// The parameters that help and completions list.
    var offered: [Entry] {
        let inherited = style.imitatesClap ? passed.filter { entry in !entries.contains { $0.names == entry.names } } : []
        return (entries + inherited + common).filter(\.isVisible)
    }

    init(root: any ParsableCommand.Type, style: ParsingStyle = .own) {
        let options = CommonOptions()
        var declarations = Declarations()
        declarations.collect(options, section: "")
        var common = declarations.entries
        if style.imitatesClap, let index = common.firstIndex(where: { $0.names == ["--version"] }) {
            common[index].names.insert("-V", at: 0)
        }
        let name = root.configuration.commandName
        self.init(
            root, path: [style.name ?? name], common: common, options: options, style: style, declaredName: name, passed: [], groups: [])
    }

    /// The level of one of the subcommands; nil when there is none with this name.
    func descended(to word: String) -> CommandScope? {
        guard let next = subcommands.first(where: { $0.configuration.commandName == word }) else { return nil }
        // Only the root command generates completion scripts.
        let common = common.filter { $0.parameter.kind == .flag && !(style.imitatesClap && $0.names.contains("--version")) }
        return CommandScope(
            next, path: path + [word], common: common, options: options, style: style, declaredName: declaredName,
            passed: passed + entries, groups: groups)
    }

    private init(
        _ type: any ParsableCommand.Type, path: [String], common: [Entry], options: CommonOptions, style: ParsingStyle,
        declaredName: String,
        passed: [Entry], groups: [DeclaredGroup]
    ) {
        let command = type.init()
        var declarations = Declarations(groups: groups)
        declarations.collect(command, section: "")
        self.command = command
        self.path = path
        self.common = common
        self.options = options
        self.style = style
        self.declaredName = declaredName
        self.entries = declarations.entries
        self.groups = declarations.groups
        self.passed = type.configuration.subcommands.isEmpty && !style.imitatesClap ? [] : passed
        let names = (entries + common).flatMap(\.names)
        precondition(Set(names).count == names.count, "two options of '\(path.joined(separator: " "))' have the same name")
    }

    /// The option or flag with this name, dashes included.
    func entry(named name: String) -> Entry? {
        entries.first { $0.names.contains(name) } ?? common.first { $0.names.contains(name) } ?? passed.first { $0.names.contains(name) }
    }

    /// The argument that receives the next positional word, or nil if all arguments are filled.
    func argument(after count: Int) -> Entry? {
        let arguments = entries.filter { $0.parameter.kind == .argument }
        if count < arguments.count { return arguments[count] }
        return arguments.last.flatMap { $0.parameter.isRepeated ? $0 : nil }
    }

    /// Validates the option groups and then the command.
    func validate() throws {
        for group in groups { try group.arguments.validate() }
        try command.validate()
    }
}

/// Collects the parameters of a command by reflecting on its properties.
private struct Declarations {
    private(set) var entries: [CommandScope.Entry] = []
    private(set) var groups: [DeclaredGroup]

    init(groups: [DeclaredGroup] = []) { self.groups = groups }

    mutating func collect(_ arguments: any ParsableArguments, section: String, isInUsage: Bool = true) {
        for property in Mirror(reflecting: arguments).children {
            if let parameter = property.value as? DeclaredParameter {
                // The compiler puts an underscore before the name of a wrapper.
                let word = Self.word(of: property.label?.dropFirst() ?? "")
                entries.append(
                    CommandScope.Entry(
                        parameter: parameter, names: parameter.names.resolved(for: word), valueName: parameter.help.valueName ?? word,
                        section: section, isInUsage: isInUsage))
            } else if let group = property.value as? DeclaredGroup {
                if !groups.contains(where: { group.share($0) }) { groups.append(group) }
                collect(group.arguments, section: group.title.isEmpty ? section : group.title, isInUsage: isInUsage && group.isInUsage)
            }
        }
    }

    /// `dbPath`: `db-path`.
    private static func word(of property: Substring) -> String {
        property.reduce(into: "") { $0 += $1.isUppercase ? "-\($1.lowercased())" : String($1) }
    }
}
