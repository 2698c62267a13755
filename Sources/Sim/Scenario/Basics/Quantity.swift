import PatinaProtocol

/// Parses and prints the quantities in scenario files, such as `250ms` and `1Gbit/s`. Every quantity has a unit, and all arithmetic is
/// exact.
///
/// The parsers return nil for invalid text. The caller knows the location and reports the error.
package enum Quantity {
    // MARK: Time

    private static let timeUnits: [(name: String, nanoseconds: Int64)] = [
        ("ns", 1), ("us", 1_000), ("ms", 1_000_000), ("s", 1_000_000_000), ("m", 60_000_000_000), ("h", 3_600_000_000_000),
    ]

    /// The maximum duration. It keeps sums of durations within the 292-year range of the clock.
    static let durationMaximum: Duration = .seconds(1_000 * 3_600)

    /// `250ms`, `1.5s`, `2m`; never negative. Units: ns, us, ms, s, m, h.
    package static func duration(_ text: some StringProtocol) -> Duration? {
        guard let (digits, unit) = split(text), let scale = timeUnits.first(where: { $0.name == unit })?.nanoseconds,
            let nanoseconds = decimal(digits, times: scale), nanoseconds <= durationMaximum.nanoseconds
        else { return nil }
        return .nanoseconds(nanoseconds)
    }

    /// The shortest exact form: `90s`, `1500us`.
    package static func print(_ duration: Duration) -> String {
        let nanoseconds = duration.nanoseconds
        for (name, scale) in timeUnits.reversed() where ["s", "ms", "us", "ns"].contains(name) && nanoseconds % scale == 0 {
            return "\(nanoseconds / scale)\(name)"
        }
        return "\(nanoseconds)ns"
    }

    /// `5s..30s`, or `10s` for a range of one.
    package static func durationRange(_ text: some StringProtocol) -> ClosedRange<Duration>? {
        let text = String(text)
        if let dots = text.firstRange(of: "..") {
            guard let low = duration(trim(text[..<dots.lowerBound])), let high = duration(trim(text[dots.upperBound...])), low <= high
            else { return nil }
            return low...high
        }
        return duration(text).map { $0...$0 }
    }

    package static func print(_ range: ClosedRange<Duration>) -> String {
        range.lowerBound == range.upperBound ? print(range.lowerBound) : "\(print(range.lowerBound))..\(print(range.upperBound))"
    }

    // MARK: Shares, sizes and rates

    /// `0.1%` in millionths; at most 100%.
    package static func share(_ text: some StringProtocol) -> UInt32? {
        guard let (digits, unit) = split(text), unit == "%", let millionths = decimal(digits, times: 10_000), millionths <= 1_000_000
        else { return nil }
        return UInt32(millionths)
    }

    package static func print(share millionths: UInt32) -> String {
        let (whole, rest) = (millionths / 10_000, millionths % 10_000)
        guard rest > 0 else { return "\(whole)%" }
        var fraction = String(rest)
        fraction = String(repeating: "0", count: 4 - fraction.utf8.count) + fraction
        while fraction.hasSuffix("0") { fraction.removeLast() }
        return "\(whole).\(fraction)%"
    }

    private static let sizeUnits: [(name: String, bytes: Int64)] = [
        ("B", 1), ("kB", 1_000), ("KiB", 1_024), ("MB", 1_000_000), ("MiB", 1_048_576), ("GB", 1_000_000_000), ("GiB", 1_073_741_824),
    ]

    /// The maximum size. It keeps sums and multiples of sizes within 64 bits.
    private static let bytesMaximum: Int64 = 1 << 50

    /// `256KiB`, `100B`, `5MB`.
    package static func bytes(_ text: some StringProtocol) -> Int? {
        guard let (digits, unit) = split(text), let scale = sizeUnits.first(where: { $0.name == unit })?.bytes else { return nil }
        return decimal(digits, times: scale).flatMap { $0 <= bytesMaximum ? Int($0) : nil }
    }

    package static func print(bytes: Int) -> String {
        // Do not loop over pairs here: the compiler unrolls that differently from build to build.
        guard bytes > 0, bytes % 1_024 == 0 else { return "\(bytes)B" }
        return bytes % 1_048_576 == 0 ? "\(bytes / 1_048_576)MiB" : "\(bytes / 1_024)KiB"
    }

    private static let bandwidthUnits: [(name: String, bits: Int64)] = [
        ("bit/s", 1), ("kbit/s", 1_000), ("Mbit/s", 1_000_000), ("Gbit/s", 1_000_000_000),
    ]

    /// Parses `100Mbit/s` as a positive number of bits per second.
    package static func bandwidth(_ text: some StringProtocol) -> UInt64? {
        guard let (digits, unit) = split(text), let scale = bandwidthUnits.first(where: { $0.name == unit })?.bits,
            let bits = decimal(digits, times: scale), bits > 0
        else { return nil }
        return UInt64(bits)
    }

    package static func print(bandwidth: UInt64) -> String {
        for (name, scale) in bandwidthUnits.reversed() where bandwidth % UInt64(scale) == 0 { return "\(bandwidth / UInt64(scale))\(name)" }
        return "\(bandwidth)bit/s"
    }

    private static let rateUnits: [(name: String, seconds: Int64)] = [("/s", 1), ("/m", 60), ("/h", 3_600)]

    /// The minimum mean interval between a workload's transactions. A shorter one would make a run practically endless.
    static let intervalMinimum: Duration = .microseconds(10)
    static let rateLimit = "a rate is from one a day to 100000/s, which is one every 10us"

    /// Parses a rate such as `200/s` or `12/m` as a mean interval. Returns nil outside `rateLimit`.
    package static func interval(rate text: some StringProtocol) -> Duration? {
        guard let (digits, unit) = split(text), let seconds = rateUnits.first(where: { $0.name == unit })?.seconds,
            let thousandths = decimal(digits, times: 1_000), thousandths > 0
        else { return nil }
        let nanoseconds = seconds * 1_000_000_000_000 / thousandths
        return (intervalMinimum.nanoseconds...86_400_000_000_000).contains(nanoseconds) ? .nanoseconds(nanoseconds) : nil
    }

    /// Hundredths, from `15%`; up to 10000%.
    package static func percent(_ text: some StringProtocol) -> Int? {
        guard let (digits, unit) = split(text), unit == "%", let percent = decimal(digits, times: 1), percent <= 10_000 else { return nil }
        return Int(percent)
    }

    /// `200ppm`; up to a tenth.
    package static func partsPerMillion(_ text: some StringProtocol) -> Int? {
        guard let (digits, unit) = split(text), unit == "ppm", let parts = decimal(digits, times: 1), parts <= 100_000 else { return nil }
        return Int(parts)
    }

    // MARK: Limits

    /// Describes the limit that a quantity in an invalid text exceeds. Returns nil if the text is invalid for another reason.
    static func exceededLimit(in text: String) -> String? {
        let words = text.replacing("..", with: " ").split { " \t(),+-".contains($0) }
        for (word, following) in zip(words, words.dropFirst() + [""]) {
            guard let (digits, attached) = split(word), let whole = digits.split(separator: ".").first else { continue }
            let unit = attached.isEmpty ? String(following) : attached
            func exceeds(_ maximum: Int64, scale: Int64) -> Bool {
                (decimal(digits, times: scale) ?? decimal(String(whole), times: scale) ?? .max) > maximum
            }
            if timeUnits.contains(where: { $0.name == unit && exceeds(durationMaximum.nanoseconds, scale: $0.nanoseconds) }) {
                return "a time is at most 1000h (1,000 hours)"
            }
            if sizeUnits.contains(where: { $0.name == unit && exceeds(bytesMaximum, scale: $0.bytes) }) {
                return "a size is at most \(bytesMaximum >> 30)GiB"
            }
            if bandwidthUnits.contains(where: { $0.name == unit && exceeds(.max - 1, scale: $0.bits) }) {
                return "a bandwidth is below \(Int64.max)bit/s"
            }
            if rateUnits.contains(where: { $0.name == unit }), interval(rate: digits + unit) == nil { return rateLimit }
            if unit == "ppm", exceeds(100_000, scale: 1) { return "a drift is at most 100000ppm" }
            if unit == "%", exceeds(1_000_000, scale: 10_000) { return "a percentage is at most 100%, and a jitter at most 10000%" }
        }
        return nil
    }

    /// Explains why a text is invalid: the limit that it exceeds, or else `otherwise`.
    static func refusal(of text: String, otherwise: String) -> String {
        exceededLimit(in: text).map { "is beyond a limit: \($0)" } ?? otherwise
    }

    // MARK: Parts

    /// Splits a text into its number and its unit.
    private static func split(_ text: some StringProtocol) -> (digits: String, unit: String)? {
        let text = String(text)
        let end = text.utf8.firstIndex { !(48...57 ~= $0 || $0 == UInt8(ascii: ".")) } ?? text.utf8.endIndex
        let digits = String(text[..<end])
        guard !digits.isEmpty else { return nil }
        return (digits, trim(text[end...]))
    }

    /// Multiplies a decimal number by `scale`. Returns nil if the text is invalid, or the result is fractional or overflows.
    static func decimal(_ digits: String, times scale: Int64) -> Int64? {
        let parts = digits.split(separator: ".", omittingEmptySubsequences: false)
        guard (1...2).contains(parts.count), !parts[0].isEmpty, let whole = Int64(parts[0]) else { return nil }
        let (product, overflow) = whole.multipliedReportingOverflow(by: scale)
        if overflow { return nil }
        guard parts.count == 2 else { return product }
        guard (1...12).contains(parts[1].utf8.count), let fraction = Int64(parts[1]) else { return nil }
        var divisor: Int64 = 1
        for _ in 0..<parts[1].utf8.count { divisor *= 10 }
        let scaled = fraction.multipliedFullWidth(by: scale)
        let (quotient, remainder) = divisor.dividingFullWidth(scaled)
        guard remainder == 0 else { return nil }
        let (sum, carry) = product.addingReportingOverflow(quotient)
        return carry ? nil : sum
    }

    package static func trim(_ text: some StringProtocol) -> String {
        var rest = Substring(text)
        while rest.first == " " || rest.first == "\t" { rest.removeFirst() }
        while rest.last == " " || rest.last == "\t" { rest.removeLast() }
        return String(rest)
    }
}
