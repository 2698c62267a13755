import PatinaAgent
import PatinaCommandLine

/// The value of an option that counts whole seconds.
struct DurationArgument: ExpressibleByArgument, CustomStringConvertible {
    static var expectation: String? { "a duration such as 30s, 5m, 12h or 7d, or a number of seconds" }

    let seconds: Int

    init(seconds: Int) { self.seconds = seconds }

    init?(argument: String) {
        guard let count = DurationText.count(argument) else { return nil }
        seconds = Int(count)
    }

    var description: String { DurationText.text(Int64(seconds)) }

    func check(_ option: String, in range: ClosedRange<Int>) throws {
        guard !range.contains(seconds) else { return }
        throw ValidationError(
            "\(option) must be from \(Self(seconds: range.lowerBound)) to \(Self(seconds: range.upperBound)), not \(self).")
    }

    /// Parses the value of an option that counts fractions of `unit`.
    static func fraction(_ text: String, of unit: Duration) throws -> Double {
        guard let count = Double(text) ?? DurationText.duration(text).map({ $0 / unit }) else {
            throw ValidationError("must be a duration such as 500ms or 30s, not '\(text)'")
        }
        return count
    }
}
