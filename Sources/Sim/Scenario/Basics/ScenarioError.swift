/// An error that prevents a scenario from running, with its location and an optional suggestion. Commands exit with code 2 on it.
public struct ScenarioError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The path as given, or the override that contains the error, such as `--set run.duration=5`.
    public let file: String
    /// The line number, from 1. Nil for a missing file or an override.
    public let line: Int?
    /// What is wrong, as a sentence without its full stop.
    public let message: String
    /// The closest valid spelling, if there is a close one.
    public let suggestion: String?

    public init(file: String, line: Int?, message: String, suggestion: String? = nil) {
        self.file = file
        self.line = line
        self.message = message
        self.suggestion = suggestion
    }

    /// `scenarios/a.toml:12: unknown key "duratoin" in [run]; did you mean "duration"?`
    public var description: String {
        var text = file
        if let line { text += ":\(line)" }
        text += ": \(message)"
        if let suggestion { text += "; did you mean \"\(suggestion)\"?" }
        return text
    }
}
