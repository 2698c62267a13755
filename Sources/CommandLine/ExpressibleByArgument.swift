/// A type that can be parsed from a command-line argument.
public protocol ExpressibleByArgument {
    init?(argument: String)
    /// Describes valid input, completing the sentence "must be …". It is nil if any text is valid.
    static var expectation: String? { get }
}

extension ExpressibleByArgument {
    static var isText: Bool { expectation == nil }

    static func parsed(_ text: String) throws(ValidationError) -> Self {
        guard let value = Self(argument: text) else {
            throw ValidationError("must be \(expectation ?? "another text"), not '\(text)'")
        }
        return value
    }
}

extension String: ExpressibleByArgument {
    public init?(argument: String) { self = argument }
    public static var expectation: String? { nil }
}

extension Int: ExpressibleByArgument {
    public init?(argument: String) { self.init(argument) }
    public static var expectation: String? { "a whole number" }
}

extension UInt64: ExpressibleByArgument {
    public init?(argument: String) { self.init(argument) }
    public static var expectation: String? { "a whole number, 0 or more" }
}

extension UInt16: ExpressibleByArgument {
    public init?(argument: String) { self.init(argument) }
    public static var expectation: String? { "a whole number from 0 to 65535" }
}

extension Double: ExpressibleByArgument {
    public init?(argument: String) { self.init(argument) }
    public static var expectation: String? { "a number" }
}
