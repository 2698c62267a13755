import PatinaCore

/// A parsed URL query string in form encoding.
public struct QueryPairs: Sendable {
    /// All pairs, in order. A name without a value has an empty one.
    public let all: [(name: String, value: String)]
    /// False if a percent sign is not followed by two hexadecimal digits. Such a sign is kept literally.
    public let isSound: Bool

    /// - Parameter text: the query string without the question mark, if there is one.
    public init(_ text: String?) {
        var isSound = true
        all = (text ?? "").split(separator: "&").map { pair in
            let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let name = Self.decode(parts[0], plusIsBlank: true, &isSound)
            return (name, parts.count > 1 ? Self.decode(parts[1], plusIsBlank: true, &isSound) : "")
        }
        self.isSound = isSound
    }

    /// The first value of a name; nil without one.
    public subscript(name: String) -> String? { all.first { $0.name == name }?.value }

    public func values(_ name: String) -> [String] { all.filter { $0.name == name }.map(\.value) }

    /// Percent-decodes a path segment. Invalid UTF-8 is replaced with U+FFFD.
    public static func decoded(_ part: Substring) -> String {
        var isSound = true
        return decode(part, plusIsBlank: false, &isSound)
    }

    private static func decode(_ text: Substring, plusIsBlank: Bool, _ isSound: inout Bool) -> String {
        // The fast path: most values need no decoding.
        if !text.utf8.contains(where: { $0 == UInt8(ascii: "%") || $0 == UInt8(ascii: "+") }) { return String(text) }
        var result: [UInt8] = []
        var rest = text.utf8[...]
        while let byte = rest.popFirst() {
            if plusIsBlank, byte == UInt8(ascii: "+") {
                result.append(UInt8(ascii: " "))
            } else if byte == UInt8(ascii: "%") {
                if let high = rest.first.flatMap(hexadecimalValue), let low = rest.dropFirst().first.flatMap(hexadecimalValue) {
                    result.append(high << 4 | low)
                    rest = rest.dropFirst(2)
                } else {
                    isSound = false
                    result.append(byte)
                }
            } else {
                result.append(byte)
            }
        }
        return String(decoding: result, as: UTF8.self)
    }
}
