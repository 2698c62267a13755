/// Formats a float with the shortest digits that round-trip, in each of the styles that scripts use.
package struct FloatText {
    /// Without a sign and without zeros at either end; empty for zero.
    private let digits: [UInt8]
    /// The position of the decimal point, in digits. It may be negative or exceed the number of digits.
    private let point: Int
    private let isNegative: Bool
    private let value: Double

    package init(_ value: Double) {
        self.value = value
        isNegative = value.sign == .minus
        var digits: [UInt8] = []
        var point = 0
        var exponent = 0
        var sawPoint = false
        if value.isFinite {
            let text = Array(value.magnitude.description.utf8)
            let mark = text.firstIndex(of: UInt8(ascii: "e")) ?? text.count
            if mark < text.count { exponent = Int(String(decoding: text[(mark + 1)...], as: UTF8.self)) ?? 0 }
            for byte in text[..<mark] {
                if byte == UInt8(ascii: ".") {
                    sawPoint = true
                } else {
                    digits.append(byte)
                    if !sawPoint { point += 1 }
                }
            }
            let leading = digits.prefix { $0 == UInt8(ascii: "0") }.count
            digits.removeFirst(leading)
            point += exponent - leading
            while digits.last == UInt8(ascii: "0") { digits.removeLast() }
        }
        self.digits = digits
        self.point = point
    }

    /// All digits, no exponent, and no point in a whole number: what cells of a database and messages show.
    package var plain: String {
        guard value.isFinite else { return special }
        guard !digits.isEmpty else { return isNegative ? "-0" : "0" }
        var text: [UInt8] = isNegative ? [UInt8(ascii: "-")] : []
        let zero = UInt8(ascii: "0")
        if point <= 0 {
            text += [zero, UInt8(ascii: ".")] + Array(repeating: zero, count: -point) + digits
        } else if point >= digits.count {
            text += digits + Array(repeating: zero, count: point - digits.count)
        } else {
            text += digits[..<point] + [UInt8(ascii: ".")] + digits[point...]
        }
        return String(decoding: text, as: UTF8.self)
    }

    private var exponential: String {
        guard value.isFinite else { return special }
        guard let first = digits.first else { return isNegative ? "-0e0" : "0e0" }
        let rest = digits.count > 1 ? "." + String(decoding: digits[1...], as: UTF8.self) : ""
        return "\(isNegative ? "-" : "")\(first - UInt8(ascii: "0"))\(rest)e\(point - 1)"
    }

    private var special: String { value.isNaN ? "NaN" : isNegative ? "-inf" : "inf" }

    private var withFraction: String { point >= digits.count ? plain + ".0" : plain }

    /// `to_string`, `print`, `${}`: very large and very small numbers have an exponent, and zero no sign.
    var display: String {
        let magnitude = value.magnitude
        guard magnitude != 0 else { return "0.0" }
        guard value.isFinite else { return special }
        return magnitude > Double(Float(10_000_000_000_000.0)) || magnitude < Double(Float(0.000_000_000_000_1))
            ? exponential : withFraction
    }

    /// In arrays and maps, in `debug` and in JSON.
    var debug: String {
        guard value.isFinite else { return special }
        guard !digits.isEmpty else { return isNegative ? "-0.0" : "0.0" }
        return value.magnitude >= 1e16 || value.magnitude < 1e-4 ? exponential : withFraction
    }

    /// The number as JSON and CSV show it.
    package var serialized: String { value.magnitude >= 1e-5 && value.magnitude < 1e-4 ? plain : debug }
}
