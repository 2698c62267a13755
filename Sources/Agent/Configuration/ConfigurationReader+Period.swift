/// Reads time periods from the configuration.
extension ConfigurationReader {
    private static let units: [Character: Int64] = ["s": 1, "m": 60, "h": 3_600, "d": 86_400]
    private static let longestPeriod: Int64 = 36_500 * 86_400

    /// Parses an integer with a unit, such as `"30d"`, from one second to a hundred years.
    func period(_ key: String) throws(ConfigurationError) -> Duration? {
        guard let text = try string(key) else { return nil }
        guard let unit = text.last.flatMap({ Self.units[$0] }), let count = Int64(text.dropLast()),
            (1...Self.longestPeriod / unit).contains(count)
        else { throw invalid(key, .string(text), "an integer followed by s, m, h or d, such as \"30d\", from 1s to 36500d") }
        return .seconds(count * unit)
    }
}
