import PatinaCore

/// The parameters behind the question mark of a request, as forms write them.
public struct QueryPairs: Sendable {
    /// In their order; a name without a value has an empty one.
    public let all: [(name: String, value: String)]
    /// False when a percent sign has no two hexadecimal digits behind it. It stands for itself then.
    public let isSound: Bool

    /// - Parameter text: what stands behind the question mark, if there is one.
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

    /// What a path has in place of a name, as it was meant. What is not UTF-8 afterwards is replaced by U+FFFD.
    public static func decoded(_ part: Substring) -> String {
        var isSound = true
        return decode(part, plusIsBlank: false, &isSound)
    }

    private static func decode(_ text: Substring, plusIsBlank: Bool, _ isSound: inout Bool) -> String {
        // Most have nothing to decode.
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
