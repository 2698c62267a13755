import PatinaTrust

/// Readers of durations. A bare number counts the key's unit, and so does the result.
extension ConfigurationReader {
    /// A shorter retention without a unit was probably meant in hours or days, and would delete data early.
    private static let plausibleRetention: Int64 = 3_600

    func duration(_ key: String, in range: ClosedRange<Int64>, unit: DurationText.Unit = .seconds) throws(ConfigurationError) -> Int64? {
        guard let value = value(key) else { return nil }
        guard let count = value.count(of: unit), range.contains(count) else { throw invalid(key, value, Self.describe(range, unit)) }
        return count
    }

    /// For keys where Corrosion accepts a wider range: the seconds are clamped to `range`, with a warning.
    func duration(_ key: String, nearestIn range: ClosedRange<Int64>, _ warnings: inout [String]) throws(ConfigurationError) -> Int64? {
        guard let value = value(key) else { return nil }
        guard let seconds = value.count(of: .seconds), seconds >= 0 else { throw invalid(key, value, Self.describe(range, .seconds)) }
        return Self.clamp(seconds, of: key, to: range, &warnings)
    }

    /// A table of durations, in seconds.
    func durations(_ key: String, in range: ClosedRange<Int64>) throws(ConfigurationError) -> [(key: String, value: Int64)] {
        guard let value = value(key) else { return [] }
        guard case .table(let table) = value else { throw invalid(key, value, "a table: { \"*\" = \"30s\" }") }
        return try table.entries.map { entry throws(ConfigurationError) in
            guard let seconds = entry.value.asText.flatMap({ DurationText.count($0) }), range.contains(seconds) else {
                throw invalid("\(key).\(entry.key)", entry.value, Self.describe(range, .seconds))
            }
            return (entry.key, seconds)
        }
    }

    /// The time for which data is kept.
    func retention(_ key: String) throws(ConfigurationError) -> Duration? {
        guard let text = try string(key) else { return nil }
        guard let seconds = DurationText.count(text), seconds > 0 else {
            throw invalid(key, .string(text), Self.describe(1...DurationText.longestSeconds, .seconds))
        }
        if seconds < Self.plausibleRetention, !text.contains(where: \.isLetter) {
            throw invalid(key, .string(text), "a duration with a unit, such as \"\(text)d\" or \"\(text)s\"")
        }
        return .seconds(seconds)
    }

    private static func describe(_ range: ClosedRange<Int64>, _ unit: DurationText.Unit) -> String {
        let end = range.upperBound == .max ? "upward" : "to \"\(DurationText.text(range.upperBound, in: unit))\""
        return "a duration from \"\(DurationText.text(range.lowerBound, in: unit))\" \(end); a bare number means \(unit)"
    }
}

extension ConfigurationValue {
    /// The value as a duration. Without a unit, it is coerced like any other integer.
    func count(of unit: DurationText.Unit) -> Int64? { asInteger ?? writtenText.flatMap { DurationText.count($0, in: unit) } }
}

extension CertificateLifetime {
    /// Parses a text such as `90d`.
    package init?(_ text: String) {
        guard let seconds = DurationText.count(text) else { return nil }
        self.init(seconds: Int(seconds))
    }
}
