/// Formats numbers for display. It accepts any value, because other members' reports cannot be trusted.
enum Amount {
    /// `45 s`, `3 min`, `5 h`, `12 d`
    static func span(seconds: Double) -> String {
        let units: [(seconds: Double, name: String)] = [(86_400, "d"), (3_600, "h"), (60, "min")]
        let unit = units.first { seconds >= 2 * $0.seconds } ?? (1, "s")
        return "\(whole(seconds / unit.seconds)) \(unit.name)"
    }

    /// `900 B`, `1.5 GiB`, `120 GiB`
    static func size(bytes: Double) -> String {
        var (value, units) = (bytes, ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"][...])
        while value >= 1_000, units.count > 1 { (value, units) = (value / 1_024, units.dropFirst()) }
        return "\(units.first == "B" ? "\(whole(value))" : formatted(value)) \(units.first ?? "")"
    }

    /// One decimal below ten, and none above.
    static func formatted(_ value: Double) -> String {
        let tenths = whole(value * 10 + 0.5)
        return tenths < 100 ? "\(tenths / 10).\(tenths % 10)" : "\(whole(value + 0.5))"
    }

    /// `1 version`, `12,345 versions`
    static func count(_ value: Double, _ noun: String) -> String {
        var digits = Array("\(whole(value))")
        for place in stride(from: digits.count - 3, to: 0, by: -3) { digits.insert(",", at: place) }
        return "\(String(digits)) \(noun)\(whole(value) == 1 ? "" : "s")"
    }

    private static func whole(_ value: Double) -> Int64 { value > 0 ? Int64(min(value, 1e18)) : 0 }
}
