/// The base class of options, flags and arguments. They are classes so that the parser can store values in a command's properties through
/// reflection. They do not change after parsing.
public class DeclaredParameter {
    enum Kind {
        case flag
        case option
        case argument
    }

    let kind: Kind
    let names: NameSpecification
    let help: ArgumentHelp
    /// The value when none is given, as the help shows it.
    let defaultText: String
    /// True when the command cannot do without it.
    let isRequired: Bool
    /// Whether repeated values accumulate. Otherwise the last value wins.
    let isRepeated: Bool
    /// Whether the value is free text, which the shell may complete as a file name.
    let isText: Bool
    /// True when the command line has it.
    package fileprivate(set) var isGiven = false
    /// The value to use if the option is given without one.
    fileprivate(set) var valueAlone: String?

    fileprivate init(
        _ kind: Kind, _ names: NameSpecification, _ help: ArgumentHelp, defaultText: String = "", isRequired: Bool = false,
        isRepeated: Bool = false, isText: Bool = false
    ) {
        self.kind = kind
        self.names = names
        self.help = help
        self.defaultText = defaultText
        self.isRequired = isRequired
        self.isRepeated = isRepeated
        self.isText = isText
    }

    /// Stores a value from the command line. The text is empty for a flag.
    func parse(_ text: String) throws { isGiven = true }
}

/// A parameter with a value.
public class DeclaredValue<Value>: DeclaredParameter {
    private var value: Value?
    /// Parses the text, and appends it to the earlier values of a repeated parameter.
    private let read: (_ text: String, _ before: Value?) throws -> Value

    fileprivate init(
        _ kind: Kind, _ names: NameSpecification, _ help: ArgumentHelp, initial: Value?, defaultText: String = "",
        isRepeated: Bool = false, isText: Bool = false, read: @escaping (String, Value?) throws -> Value
    ) {
        value = initial
        self.read = read
        super.init(kind, names, help, defaultText: defaultText, isRequired: initial == nil, isRepeated: isRepeated, isText: isText)
    }

    override func parse(_ text: String) throws {
        value = try read(text, isGiven ? value : nil)
        isGiven = true
    }

    fileprivate var current: Value {
        guard let value else { preconditionFailure("a required argument was read, but no command line was parsed") }
        return value
    }
}

/// A command-line option with a value: `--name VALUE` or `--name=VALUE`.
@propertyWrapper
public final class Option<Value>: DeclaredValue<Value> {
    public var wrappedValue: Value { current }

    /// An option with a default, which the help shows.
    public init(wrappedValue: Value, name: NameSpecification = .long, help: ArgumentHelp) where Value: ExpressibleByArgument {
        super.init(.option, name, help, initial: wrappedValue, defaultText: "\(wrappedValue)", isText: Value.isText) { text, _ in
            try Value.parsed(text)
        }
    }

    /// An option that must be there.
    public init(name: NameSpecification = .long, help: ArgumentHelp) where Value: ExpressibleByArgument {
        super.init(.option, name, help, initial: nil, isText: Value.isText) { text, _ in try Value.parsed(text) }
    }

    /// An option that may be left out.
    public init<Given: ExpressibleByArgument>(name: NameSpecification = .long, help: ArgumentHelp) where Value == Given? {
        super.init(.option, name, help, initial: .some(nil), isText: Given.isText) { text, _ in try Given.parsed(text) }
    }

    /// An option whose value is optional and defaults to `alone`. The next word is its value unless a required argument needs that word, so
    /// a released flag can gain a value without breaking existing command lines.
    package init(name: NameSpecification = .long, help: ArgumentHelp, alone: String) where Value == String? {
        super.init(.option, name, help, initial: .some(nil), isText: true) { text, _ in text }
        valueAlone = alone
    }

    /// An optional option with a custom parser, which throws a `ValidationError` for invalid text.
    public init<Given>(name: NameSpecification = .long, help: ArgumentHelp, transform: @escaping (String) throws -> Given)
    where Value == Given? {
        super.init(.option, name, help, initial: .some(nil)) { text, _ in try transform(text) }
    }

    /// An option that may be repeated.
    public init<Element: ExpressibleByArgument>(wrappedValue: [Element], name: NameSpecification = .long, help: ArgumentHelp)
    where Value == [Element] {
        super.init(.option, name, help, initial: wrappedValue, isRepeated: true, isText: Element.isText) { text, before in
            (before ?? []) + [try Element.parsed(text)]
        }
    }
}

/// A positional argument. The order of the properties is the order on the command line.
@propertyWrapper
public final class Argument<Value>: DeclaredValue<Value> {
    public var wrappedValue: Value { current }

    /// An argument that must be there.
    public init(help: ArgumentHelp) where Value: ExpressibleByArgument {
        super.init(.argument, [], help, initial: nil, isText: Value.isText) { text, _ in try Value.parsed(text) }
    }

    /// An argument that may be left out; the last one.
    public init<Given: ExpressibleByArgument>(help: ArgumentHelp) where Value == Given? {
        super.init(.argument, [], help, initial: .some(nil), isText: Given.isText) { text, _ in try Given.parsed(text) }
    }

    /// One argument or more, up to the end.
    public init<Element: ExpressibleByArgument>(help: ArgumentHelp) where Value == [Element] {
        super.init(.argument, [], help, initial: nil, isRepeated: true, isText: Element.isText) { text, before in
            (before ?? []) + [try Element.parsed(text)]
        }
    }

    /// Any number of arguments, up to the end.
    public init<Element: ExpressibleByArgument>(wrappedValue: [Element], help: ArgumentHelp) where Value == [Element] {
        super.init(.argument, [], help, initial: wrappedValue, isRepeated: true, isText: Element.isText) { text, before in
            (before ?? []) + [try Element.parsed(text)]
        }
    }
}

/// A command-line option without a value. It is true if `--name` is given.
@propertyWrapper
public final class Flag: DeclaredParameter {
    public var wrappedValue: Bool { isGiven }

    public init(wrappedValue: Bool, name: NameSpecification = .long, help: ArgumentHelp) {
        precondition(!wrappedValue, "a flag is false until it is given")
        super.init(.flag, name, help)
    }
}

/// Options that are declared in a type of their own, for several commands. When a group and one of its commands both have such a type,
/// they share the values: the options may stand before or after the command's name.
@propertyWrapper
public final class OptionGroup<Group: ParsableArguments>: DeclaredGroup {
    public private(set) var wrappedValue = Group()

    /// - Parameters:
    ///   - title: the heading in the help. Without one, the options are listed in the default section.
    ///   - isInUsage: if false, the options are omitted from the usage line, but still described in the help.
    public override init(title: String = "", isInUsage: Bool = true) { super.init(title: title, isInUsage: isInUsage) }

    override var arguments: any ParsableArguments { wrappedValue }

    override func share(_ other: DeclaredGroup) -> Bool {
        guard let other = other as? OptionGroup<Group> else { return false }
        wrappedValue = other.wrappedValue
        return true
    }
}

/// The type-erased base of `OptionGroup`.
public class DeclaredGroup {
    let title: String
    let isInUsage: Bool

    fileprivate init(title: String, isInUsage: Bool) {
        self.title = title
        self.isInUsage = isInUsage
    }

    var arguments: any ParsableArguments { preconditionFailure("only OptionGroup is one") }

    /// Shares the values of another group of the same type. Returns false if the type differs.
    func share(_ other: DeclaredGroup) -> Bool { false }
}
