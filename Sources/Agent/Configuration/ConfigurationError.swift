/// Why a configuration is invalid. Each description is one line that says what is wrong, where, and what to write instead.
public enum ConfigurationError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The file cannot be read.
    case unreadable(file: String, reason: String)
    /// The file is not TOML. Line and column count from 1.
    case syntax(file: String, line: Int, column: Int, reason: String)
    /// A required key is missing. `example` is a valid line for its section.
    case missing(key: String, section: String, file: String, example: String)
    /// A value has the wrong type or is out of range.
    case invalid(key: String, value: String, allowed: String, origin: String)
    /// A value is invalid for a reason specific to its key.
    case unusable(key: String, reason: String, origin: String)
    /// An unknown key looks like a security setting. `meant` suggests the intended key.
    case unknownGuard(key: String, meant: String, origin: String)
    /// Keys contradict each other.
    case conflict(reason: String, file: String)

    public var description: String {
        switch self {
        case .unreadable(let file, let reason):
            "cannot read the configuration \(file): \(reason)"
        case .syntax(let file, let line, let column, let reason):
            "\(file):\(line):\(column): invalid TOML: \(reason)"
        case .missing(let key, let section, let file, let example):
            "\(file): the required key \(key) is missing; add it under [\(section)], for example: \(example)"
        case .invalid(let key, let value, let allowed, let origin):
            "\(origin): \(key) is \(value), but must be \(allowed)"
        case .unusable(let key, let reason, let origin):
            "\(origin): \(key): \(reason)"
        case .unknownGuard(let key, let meant, let origin):
            "\(origin): unknown key \(key), which looks like a security setting: \(meant)"
        case .conflict(let reason, let file):
            "\(file): \(reason)"
        }
    }
}
