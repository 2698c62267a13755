import PatinaTrust

/// Parses time periods such as `30d`, for the configuration and the command line.
package enum PeriodText {
    private static let units: [Character: Int64] = ["s": 1, "m": 60, "h": 3_600, "d": 86_400]
    private static let longest: Int64 = 36_500 * 86_400

    /// Accepts an integer with a unit, from zero to a hundred years.
    package static func seconds(_ text: String) -> Int64? {
        guard let unit = text.last.flatMap({ units[$0] }), let count = Int64(text.dropLast()), (0...longest / unit).contains(count) else {
            return nil
        }
        return count * unit
    }
}

extension ConfigurationReader {
    /// Reads a period from one second to a hundred years.
    func period(_ key: String) throws(ConfigurationError) -> Duration? {
        guard let text = try string(key) else { return nil }
        guard let seconds = PeriodText.seconds(text), seconds > 0 else {
            throw invalid(key, .string(text), "an integer followed by s, m, h or d, such as \"30d\", from 1s to 36500d")
        }
        return .seconds(seconds)
    }
}

extension CertificateLifetime {
    /// Parses a text such as `90d`.
    package init?(_ text: String) {
        guard let seconds = PeriodText.seconds(text) else { return nil }
        self.init(seconds: Int(seconds))
    }
}
