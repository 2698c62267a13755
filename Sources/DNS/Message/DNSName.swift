/// A domain name in wire format: length-prefixed labels of up to 63 bytes, ending with an empty label.
public struct DNSName: Hashable, Sendable, CustomStringConvertible {
    /// At most 255 bytes, the last of which is 0.
    let bytes: [UInt8]

    public static let root = DNSName(bytes: [0])

    init(bytes: [UInt8]) { self.bytes = bytes }

    /// Builds a name from individual labels. Returns nil if a label is empty or too long, or the whole name is too long.
    init?(labels: [String], above suffix: DNSName = .root) {
        var bytes: [UInt8] = []
        for label in labels {
            let text = label.utf8
            guard (1...63).contains(text.count) else { return nil }
            bytes.append(UInt8(text.count))
            bytes += text
        }
        bytes += suffix.bytes
        guard bytes.count <= 255 else { return nil }
        self.bytes = bytes
    }

    /// Parses a dotted name, with or without a trailing dot.
    public init?(_ text: String) {
        let name = text.hasSuffix(".") ? text.dropLast() : text[...]
        if name.isEmpty {
            self = .root
            return
        }
        self.init(labels: name.split(separator: ".", omittingEmptySubsequences: false).map(String.init))
    }

    /// The labels in lower case, for comparison.
    var labels: [String] {
        var labels: [String] = []
        var position = 0
        while position < bytes.count, bytes[position] > 0 {
            let end = position + 1 + Int(bytes[position])
            labels.append(String(decoding: bytes[position + 1..<end].map(Self.lowercased), as: UTF8.self))
            position = end
        }
        return labels
    }

    /// The name in lower case.
    var folded: DNSName { DNSName(bytes: bytes.map(Self.lowercased)) }

    /// Safe for length bytes too, which are smaller than any letter.
    @inline(__always) static func lowercased(_ byte: UInt8) -> UInt8 { byte &- 0x41 < 26 ? byte | 0x20 : byte }

    public var description: String { labels.joined(separator: ".") + "." }
}
