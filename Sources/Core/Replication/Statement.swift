/// One SQL statement with its parameters.
public struct Statement: Hashable, Sendable {
    public var sql: String
    var given: Given

    public var parameters: Parameters {
        get {
            switch given {
            case .apart(let parameters): parameters
            case .packed(let packed): packed.parameters
            }
        }
        set { given = .apart(newValue) }
    }

    public init(_ sql: String, _ parameters: Parameters = .none) {
        self.sql = sql
        given = .apart(parameters)
    }

    /// True if every read of `parameters` has to decode them.
    package var isPacked: Bool { if case .packed = given { true } else { false } }

    /// How the parameters are stored. Callers cannot observe the difference.
    enum Given: Sendable {
        case apart(Parameters)
        case packed(PackedParameters)
    }

    public enum Parameters: Hashable, Sendable {
        case none
        /// Bound to `?1`, `?2`… in order.
        case positional([Value])
        /// Bound by name. The name includes its prefix, as in the statement (`:a`, `@a`, `$a`).
        case named([NamedValue])
    }

    public struct NamedValue: Hashable, Sendable {
        public var name: String
        public var value: Value

        public init(name: String, value: Value) {
            self.name = name
            self.value = value
        }

        public static func == (left: NamedValue, right: NamedValue) -> Bool { left.name === right.name && left.value == right.value }
    }

    public static func == (left: Statement, right: Statement) -> Bool { left.sql === right.sql && left.parameters == right.parameters }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(sql)
        hasher.combine(parameters)
    }
}
