import PatinaProtocol

/// Identifies a span and its trace, as W3C Trace Context defines it.
package struct SpanContext: Hashable, Sendable {
    package let traceHigh: UInt64
    package let traceLow: UInt64
    package let spanID: UInt64
    package let isSampled: Bool
    /// A valid `tracestate`, or empty.
    package private(set) var state = ""
}

extension SpanContext {
    /// Stands for a trace that the sampler has rejected, so that it rejects the children too.
    package static let unsampled = SpanContext(traceHigh: 0, traceLow: 0, spanID: 0, isSampled: false)

    /// Nil if `traceparent` is invalid. An invalid `tracestate` is only left out.
    package init?(traceparent: String, tracestate: @autoclosure () -> String = "") {
        let text = Array(traceparent.utf8)
        func number(_ range: Range<Int>) -> UInt64? {
            var value: UInt64 = 0
            for byte in text[range] {
                // Upper-case digits are not allowed.
                guard byte & 0x20 != 0, let digit = hexadecimalValue(byte) else { return nil }
                value = value << 4 | UInt64(digit)
            }
            return value
        }
        let dash = UInt8(ascii: "-")
        guard text.count >= 55, text[2] == dash, text[35] == dash, text[52] == dash, let version = number(0..<2), version != 0xFF,
            // Later versions may append fields.
            text.count == 55 || version > 0 && text[55] == dash,
            let high = number(3..<19), let low = number(19..<35), let span = number(36..<52), let flags = number(53..<55),
            high | low != 0, span != 0
        else { return nil }
        self.init(traceHigh: high, traceLow: low, spanID: span, isSampled: flags & 1 != 0, state: Self.validState(tracestate()))
    }

    /// Reads the form that hosts exchange. They send only sampled contexts.
    init(from reader: inout ByteReader) throws(MalformedInput) {
        let (high, low, span) = (try reader.readUInt64(), try reader.readUInt64(), try reader.readUInt64())
        guard high | low != 0, span != 0 else { throw MalformedInput("a trace ID or span ID is zero") }
        self.init(traceHigh: high, traceLow: low, spanID: span, isSampled: true, state: Self.validState(try reader.readString()))
    }

    func write(to writer: inout ByteWriter) {
        for word in [traceHigh, traceLow, spanID] { writer.write(word) }
        writer.writeString(state)
    }

    private static func validState(_ text: String) -> String {
        guard !text.isEmpty else { return "" }
        func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 }
        func isAlphanumeric(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "a") < 26 || byte &- UInt8(ascii: "0") < 10 }
        var state: [UInt8] = []
        for part in Array(text.utf8).split(separator: UInt8(ascii: ",")).prefix(TraceLimits.stateMembers) {
            guard let last = part.lastIndex(where: { !isBlank($0) }) else { continue }
            let member = part[...last].drop(while: isBlank)
            let sides = member.split(separator: UInt8(ascii: "="), omittingEmptySubsequences: false)
            guard sides.count == 2, sides.allSatisfy({ (1...256).contains($0.count) }), member.prefix(1).allSatisfy(isAlphanumeric),
                sides[0].allSatisfy({ isAlphanumeric($0) || "_-*/@".utf8.contains($0) }), sides[1].allSatisfy({ $0 >= 0x20 && $0 < 0x7F })
            else { return "" }
            guard state.count + member.count <= TraceLimits.stateBytes else { break }
            state += member
            state.append(UInt8(ascii: ","))
        }
        return String(decoding: state.dropLast(), as: UTF8.self)
    }
}
