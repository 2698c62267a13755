/// A parsed date modifier that shifts by whole months: `+2 months`, `-1 year`, or SQLite 3.43's `+0001-02-03 04:05`.
///
/// It is needed to rewrite such modifiers before SQLite 3.46.
struct CalendarShift {
    let months: Int
    /// For the last form: the days and the time, as modifiers that every SQLite version supports.
    private(set) var rest: [String] = []

    /// - Parameter modifier: in lower case.
    init?(_ modifier: String) {
        let words = modifier.utf8.split(maxSplits: 1, omittingEmptySubsequences: false) { $0 == 32 || (9...13).contains($0) }
            .map { String(decoding: $0, as: UTF8.self) }
        if words.count == 2, let number = Int32(words[0]),
            let factor = ["month": 1, "months": 1, "year": 12, "years": 12][String(words[1].drop { $0 == " " })]
        {
            months = Int(number) * factor
            guard abs(months) < 12 * 14_713 else { return nil }
            return
        }
        let parts = words[0].utf8.dropFirst().split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        guard let sign = words[0].first, sign == "+" || sign == "-", [[4, 2, 2], [5, 2, 2]].contains(parts.map(\.count)),
            parts.allSatisfy({ $0.allSatisfy(\.isDecimalDigit) }),
            case let numbers = parts.compactMap({ Int(String(decoding: $0, as: UTF8.self)) }),
            numbers[0] <= 14_712, numbers[1] < 12, numbers[2] < 31
        else { return nil }
        months = (sign == "-" ? -1 : 1) * (12 * numbers[0] + numbers[1])
        rest = ["\(sign)\(numbers[2]) days"]
        guard words.count == 2 else { return }
        guard Self.isClock(words[1]) else { return nil }
        rest.append("\(sign)\(words[1])")
    }

    /// `04:05`, `04:05:06`, `04:05:06.789`
    private static func isClock(_ text: String) -> Bool {
        let parts = text.utf8.split(maxSplits: 1, omittingEmptySubsequences: false) { $0.equals(".") }
        let fields = parts[0].split(omittingEmptySubsequences: false) { $0.equals(":") }
        guard fields.count == 3 || (fields.count == 2 && parts.count == 1), fields.allSatisfy({ $0.count == 2 }),
            (fields + parts.dropFirst()).allSatisfy({ !$0.isEmpty && $0.allSatisfy(\.isDecimalDigit) })
        else { return false }
        return zip(fields, [24, 59, 59]).allSatisfy { Int(String(decoding: $0, as: UTF8.self)) ?? .max <= $1 }
    }

    /// True if a `floor` after this modifier has no further effect, given that month shifts have been clamped already.
    static func settlesDay(_ modifier: String) -> Bool {
        modifier == "ceiling" || CalendarShift(modifier) != nil
            || ["second", "minute", "hour", "day"].contains { unit in
                !modifier.hasPrefix("start") && (modifier.hasSuffix(" " + unit) || modifier.hasSuffix(" " + unit + "s"))
            }
    }
}
