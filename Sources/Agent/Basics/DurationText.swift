/// The syntax of durations on the command line and in the configuration: `500ms`, `1.5h`, `1h30m`, or a number without a unit.
package enum DurationText {
    package enum Unit: String, CaseIterable, Sendable {
        case nanoseconds = "ns"
        case microseconds = "us"
        case milliseconds = "ms"
        case seconds = "s"
        case minutes = "m"
        case hours = "h"
        case days = "d"
        case weeks = "w"

        fileprivate var length: Int64 {
            switch self {
            case .nanoseconds: 1
            case .microseconds: 1_000
            case .milliseconds: 1_000_000
            case .seconds: 1_000_000_000
            case .minutes: 60_000_000_000
            case .hours: 3_600_000_000_000
            case .days: 86_400_000_000_000
            case .weeks: 604_800_000_000_000
            }
        }
    }

    /// A hundred years, which keeps a deadline within the range of the clock.
    package static let longestSeconds: Int64 = 36_500 * 86_400
    private static let fractionDigitLimit = 18

    /// Nil unless the text is a duration from zero to a hundred years.
    ///
    /// - Parameter unit: the unit of a bare number.
    package static func duration(_ text: String, in unit: Unit = .seconds) -> Duration? { nanoseconds(text, unit).map { .nanoseconds($0) } }

    /// The duration as a number of `unit`. It is rounded up, so that a short time never becomes 0, which often means no limit.
    package static func count(_ text: String, in unit: Unit = .seconds) -> Int64? {
        nanoseconds(text, unit).map { ($0 + unit.length - 1) / unit.length }
    }

    /// Writes a duration with the largest unit that is exact. It uses no weeks, which releases up to 0.5 cannot read.
    package static func text(_ count: Int64, in unit: Unit = .seconds) -> String {
        let larger = Unit.allCases.filter { $0 != .weeks && $0.length > unit.length }
        let best = larger.last { count != 0 && count % ($0.length / unit.length) == 0 } ?? unit
        return "\(count / (best.length / unit.length))\(best.rawValue)"
    }

    private static func nanoseconds(_ text: String, _ bareUnit: Unit) -> Int64? {
        var rest = (text.contains(where: \.isLetter) ? text : text + bareUnit.rawValue).trimmingPrefix("+")
        var total: Int128 = 0
        while !rest.isEmpty {
            let number = rest.prefix { $0.isNumber || $0 == "." }
            let name = rest[number.endIndex...].prefix(while: \.isLetter)
            let fraction = number.drop { $0 != "." }.dropFirst()
            guard let unit = Unit(rawValue: String(name)), fraction.count <= fractionDigitLimit,
                let digits = Int64(String(number.prefix { $0 != "." }) + fraction)
            else { return nil }
            let scale = fraction.reduce(Int128(1)) { scale, _ in scale * 10 }
            total += (Int128(digits) * Int128(unit.length) + scale - 1) / scale
            guard total <= Int128(longestSeconds * Unit.seconds.length) else { return nil }
            rest = rest[name.endIndex...]
        }
        return Int64(total)
    }
}
