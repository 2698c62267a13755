/// Type coercions. As in Corrosion, they apply to the file and the environment alike.
extension ConfigurationValue {
    /// The value if it is a string, without coercion.
    var writtenText: String? {
        switch self {
        case .string(let text), .text(let text, _): text
        case .integer, .real, .boolean, .array, .table, .other: nil
        }
    }

    var asText: String? {
        switch self {
        case .string(let text), .text(let text, _): text
        case .integer, .real, .boolean: display
        case .array, .table, .other: nil
        }
    }

    /// Numbers are true unless they are 0.
    var asBoolean: Bool? {
        switch self {
        case .boolean(let flag): flag
        case .integer(let number): number != 0
        case .real(let number): number != 0
        case .string(let text), .text(let text, _): Self.truths[text.lowercased()]
        case .array, .table, .other: nil
        }
    }

    /// Fractions are rounded; true is 1.
    var asInteger: Int64? {
        switch self {
        case .integer(let number): number
        case .real(let number): Int64(exactly: number.rounded())
        case .boolean(let flag): flag ? 1 : 0
        case .string(let text), .text(let text, _): Int64(text) ?? asBoolean.map { $0 ? 1 : 0 }
        case .array, .table, .other: nil
        }
    }

    private static let truths = ["true": true, "yes": true, "on": true, "1": true, "false": false, "no": false, "off": false, "0": false]
}
