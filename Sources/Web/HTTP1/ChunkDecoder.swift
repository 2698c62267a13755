/// Decodes a chunked body (RFC 9112, section 7.1). Extensions and trailers are validated and discarded.
struct ChunkDecoder {
    private enum State {
        /// In the chunk size. The payload says whether a digit was read.
        case size(Bool)
        case chunkExtension, sizeFeed
        case data, dataReturn, dataFeed
        /// After the last chunk: at the start of a line, or in a trailer's name or value.
        case trailer, trailerName, trailerValue, trailerFeed, lastFeed
        case done
    }

    private var state = State.size(false)
    /// The size parsed so far, and then the unread bytes of the chunk.
    private var left = 0
    /// The bytes of extensions and trailers, and the number of trailer fields.
    private var extra = 0
    private var fields = 0
    private let extraLimit: Int
    private let fieldLimit: Int

    init(limits: WebLimits) {
        extraLimit = limits.headBytes
        fieldLimit = limits.fields
    }

    var isDone: Bool { if case .done = state { true } else { false } }

    /// Decodes until the body or the input ends.
    ///
    /// - Parameter take: receives the data in order.
    /// - Returns: the number of input bytes that belong to the body.
    mutating func decode(
        _ bytes: UnsafeRawBufferPointer, _ take: (UnsafeRawBufferPointer) throws(HTTPFault) -> Void
    ) throws(HTTPFault) -> Int {
        var position = 0
        while position < bytes.count {
            if case .done = state { return position }
            if case .data = state {
                let count = min(left, bytes.count - position)
                try take(UnsafeRawBufferPointer(rebasing: bytes[position..<position + count]))
                position += count
                left -= count
                if left == 0 { state = .dataReturn }
            } else {
                try step(bytes[position])
                position += 1
            }
        }
        return position
    }

    private mutating func step(_ byte: UInt8) throws(HTTPFault) {
        switch state {
        case .size(let hasDigit):
            if let digit = Octets.hexadecimal(byte) {
                guard left < 1 << 56 else { throw HTTPFault("a chunk is too large") }
                left = left << 4 | digit
                state = .size(true)
            } else {
                guard hasDigit, byte == Octets.cr || byte == UInt8(ascii: ";") else { throw HTTPFault("a chunk has no valid size") }
                state = byte == Octets.cr ? .sizeFeed : .chunkExtension
            }
        case .chunkExtension:
            if byte == Octets.cr { state = .sizeFeed } else { try countExtra(byte) }
        case .sizeFeed:
            try expect(byte, Octets.lf)
            state = left == 0 ? .trailer : .data
        case .dataReturn:
            try expect(byte, Octets.cr)
            state = .dataFeed
        case .dataFeed:
            try expect(byte, Octets.lf)
            state = .size(false)
        case .trailer:
            if byte == Octets.cr {
                state = .lastFeed
            } else {
                fields += 1
                guard fields <= fieldLimit else { throw HTTPFault(431, "the trailer has too many fields") }
                guard Octets.isToken(byte) else { throw HTTPFault("the trailer has no valid field") }
                state = .trailerName
            }
        case .trailerName:
            guard byte == UInt8(ascii: ":") || Octets.isToken(byte) else { throw HTTPFault("the trailer has no valid field") }
            try countExtra(byte)
            if byte == UInt8(ascii: ":") { state = .trailerValue }
        case .trailerValue:
            if byte == Octets.cr { state = .trailerFeed } else { try countExtra(byte) }
        case .trailerFeed:
            try expect(byte, Octets.lf)
            state = .trailer
        case .lastFeed:
            try expect(byte, Octets.lf)
            state = .done
        case .data, .done: preconditionFailure("data and the end are not read byte by byte")
        }
    }

    private func expect(_ byte: UInt8, _ expected: UInt8) throws(HTTPFault) {
        guard byte == expected else { throw HTTPFault("a chunk and its size must end in CR LF") }
    }

    private mutating func countExtra(_ byte: UInt8) throws(HTTPFault) {
        extra += 1
        guard Octets.isValue(byte) else { throw HTTPFault("a chunk extension or trailer has a control character") }
        guard extra <= extraLimit else { throw HTTPFault(431, "the chunk extensions or the trailer are too long") }
    }
}
