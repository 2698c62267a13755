/// Arguments, options and flags that belong together. A type declares them as properties with `@Argument`, `@Option`, `@Flag` and
/// `@OptionGroup`; each property's name is also the long name on the command line (`dbPath`: `--db-path`).
public protocol ParsableArguments: SendableMetatype {
    init()
    /// Throws a `ValidationError` for an invalid combination of values. The parser calls it after it has set all of them.
    func validate() throws
}

extension ParsableArguments {
    public func validate() throws {}
}

/// A command, or a group of commands.
public protocol ParsableCommand: ParsableArguments {
    static var configuration: CommandConfiguration { get }
    /// Runs the command after parsing. It is never called for a group.
    func run() async throws
}

extension ParsableCommand {
    public func run() async throws { preconditionFailure("\(Self.self) can be called, so it must have a run() of its own") }
}

/// The name, help text and subcommands of a command.
public struct CommandConfiguration: Sendable {
    let commandName: String
    let abstract: String
    let discussion: String
    let version: String
    let sections: [CommandSection]

    var subcommands: [any ParsableCommand.Type] { sections.flatMap(\.subcommands) }

    /// - Parameters:
    ///   - commandName: the word that selects it; for the root, the program's name.
    ///   - abstract: one sentence.
    ///   - discussion: further text; each line is a paragraph, which the help wraps to the width of the terminal.
    ///   - version: what `--version` prints; only the root's counts.
    ///   - subcommands: the commands that it groups. A group has options, but takes no arguments.
    ///   - sections: more subcommands, which the help lists under titles.
    public init(
        commandName: String, abstract: String = "", discussion: String = "", version: String = "",
        subcommands: [any ParsableCommand.Type] = [], sections: [CommandSection] = []
    ) {
        self.commandName = commandName
        self.abstract = abstract
        self.discussion = discussion
        self.version = version
        self.sections = (subcommands.isEmpty ? [] : [CommandSection("", subcommands: subcommands)]) + sections
    }
}

/// Subcommands that the help lists together under a title.
public struct CommandSection: Sendable {
    let title: String
    let subcommands: [any ParsableCommand.Type]
    /// The help gives only their names, on the line of the title.
    let isBrief: Bool

    public init(_ title: String, subcommands: [any ParsableCommand.Type]) { self.init(title, isBrief: false, subcommands: subcommands) }

    package init(_ title: String, isBrief: Bool, subcommands: [any ParsableCommand.Type]) {
        self.title = title
        self.isBrief = isBrief
        self.subcommands = subcommands
    }
}

/// The help text of an option, a flag or an argument.
public struct ArgumentHelp: ExpressibleByStringLiteral, Sendable {
    public enum Visibility: Sendable {
        case `default`
        /// The parameter works, but help and completions omit it.
        case hidden
    }

    /// Hides an option from the help. It is for options that only Patina itself passes.
    public static let hidden = ArgumentHelp("", visibility: .hidden)

    let abstract: String
    let valueName: String?
    let visibility: Visibility

    /// - Parameter valueName: the placeholder for the value, such as `path` in `--config <path>`. The default is the option's name.
    public init(_ abstract: String, valueName: String? = nil, visibility: Visibility = .default) {
        self.abstract = abstract
        self.valueName = valueName
        self.visibility = visibility
    }

    public init(stringLiteral abstract: String) { self.init(abstract) }
}

/// The names of an option or a flag: one, or several in brackets.
public struct NameSpecification: ExpressibleByArrayLiteral, Sendable {
    private enum Name {
        case long
        case short
        case custom(String)
    }

    /// `--db-path` for the property `dbPath`.
    public static let long = NameSpecification(names: [.long])
    /// `-d` for the property `dbPath`.
    public static let short = NameSpecification(names: [.short])

    public static func customLong(_ name: String) -> NameSpecification { NameSpecification(names: [.custom("--\(name)")]) }
    public static func customShort(_ name: Character) -> NameSpecification { NameSpecification(names: [.custom("-\(name)")]) }

    private let names: [Name]

    private init(names: [Name]) { self.names = names }

    public init(arrayLiteral elements: NameSpecification...) { self.init(names: elements.flatMap(\.names)) }

    /// The names with their dashes.
    ///
    /// - Parameter word: the property's name in kebab case.
    func resolved(for word: String) -> [String] {
        names.map {
            switch $0 {
            case .long: "--\(word)"
            case .short: "-\(word.prefix(1))"
            case .custom(let name): name
            }
        }
    }
}

/// An invalid argument value. The message is a sentence that gives the reason.
public struct ValidationError: Error, CustomStringConvertible {
    public let description: String

    public init(_ message: String) { description = message }
}
