import PatinaAgent
import PatinaJSON
import PatinaProtocol

/// Formats SQL values for the output of `query` and `exec`.
enum CellText {
    /// Appends the cells, separated by `|`, and a newline.
    static func append(_ row: [Value], to line: inout [UInt8]) {
        for (index, value) in row.enumerated() {
            if index > 0 { line.append(UInt8(ascii: "|")) }
            append(value, to: &line)
        }
        line.append(UInt8(ascii: "\n"))
    }

    /// A blob is an array of bytes in JSON, as in the HTTP API, and an SQL literal in other formats.
    static func cell(_ value: Value, for form: RowPrinter.Form) -> JSONValue {
        switch value {
        case .null: .null
        case .integer(let number): .integer(number)
        case .real(let number): .real(number)
        case .text(let bytes): .string(String(decoding: bytes, as: UTF8.self))
        case .blob(let bytes): form == .json ? .array(bytes.map { .integer(Int64($0)) }) : .string("x'\(hexadecimalString(bytes))'")
        }
    }

    private static func append(_ value: Value, to line: inout [UInt8]) {
        switch value {
        case .null: break
        case .integer(let number): line += "\(number)".utf8
        case .real(let number): line += (Dialect.current == .corrosion ? withoutExponent(number) : text(of: number)).utf8
        case .text(let bytes): line += bytes
        case .blob(let bytes): line += "x'\(hexadecimalString(bytes))'".utf8
        }
    }

    /// Whole numbers without a fraction.
    private static func text(of number: Double) -> String {
        number == number.rounded() && number.magnitude < 1e15 ? "\(Int64(number))" : "\(number)"
    }

    /// Formats like Rust: the shortest digits that round-trip, padded with zeros instead of an exponent.
    private static func withoutExponent(_ number: Double) -> String {
        guard number.isFinite else { return "" }
        let parts = number.magnitude.description.split(separator: "e")
        var digits = String(parts[0].filter { $0 != "." })
        var point = parts[0].prefix { $0 != "." }.count + (parts.count > 1 ? Int(parts[1]) ?? 0 : 0)
        if point < 1 { (digits, point) = (String(repeating: "0", count: 1 - point) + digits, 1) }
        digits += String(repeating: "0", count: max(0, point - digits.count))
        var fraction = digits.dropFirst(point)
        while fraction.last == "0" { fraction.removeLast() }
        return "\(number.sign == .minus ? "-" : "")\(digits.prefix(point))\(fraction.isEmpty ? "" : ".")\(fraction)"
    }

    /// Seconds with microseconds.
    static func seconds(_ duration: Duration) -> String {
        let microseconds = duration.components.seconds * 1_000_000 + duration.components.attoseconds / 1_000_000_000_000
        let fraction = String(microseconds % 1_000_000)
        return "\(microseconds / 1_000_000)." + String(repeating: "0", count: 6 - fraction.count) + fraction
    }
}
