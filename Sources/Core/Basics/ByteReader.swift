/// The error thrown when bytes from a peer or a file cannot be decoded.
public struct MalformedInput: Error, Hashable, Sendable, CustomStringConvertible {
    /// What was being read, and what was wrong with it.
    public let reason: String
    public init(_ reason: String) { self.reason = reason }
    public var description: String { reason }
}

/// Decodes the primitive encodings of `Sources/Protocol/wire-format.md`. It never reads past the end and never traps on any input.
public struct ByteReader: Sendable {
    @usableFromInline let bytes: ArraySlice<UInt8>
    @usableFromInline var position: Int

    @inlinable
    public init(_ bytes: [UInt8]) { self.init(bytes[...]) }

    @inlinable
    public init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        position = bytes.startIndex
    }

    @inlinable
    public var remaining: Int { bytes.endIndex - position }
    @inlinable
    public var isAtEnd: Bool { remaining == 0 }
    /// The unread bytes, without copying them.
    @inlinable
    public var rest: ArraySlice<UInt8> { bytes[position...] }

    @inlinable
    public mutating func readByte() throws(MalformedInput) -> UInt8 {
        guard position < bytes.endIndex else { throw MalformedInput("truncated: a byte is missing") }
        defer { position += 1 }
        return bytes[position]
    }

    @inlinable
    public mutating func readUInt16() throws(MalformedInput) -> UInt16 {
        let slice = try read(count: 2)
        return UInt16(slice[slice.startIndex]) | UInt16(slice[slice.startIndex + 1]) << 8
    }

    public mutating func readUInt32() throws(MalformedInput) -> UInt32 {
        try UInt32(littleEndian: read(count: 4).withUnsafeBytes { $0.loadUnaligned(as: UInt32.self) })
    }

    public mutating func readUInt64() throws(MalformedInput) -> UInt64 {
        try UInt64(littleEndian: read(count: 8).withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) })
    }

    @inlinable @inline(__always)
    public mutating func readVarint() throws(MalformedInput) -> UInt64 {
        guard position < bytes.endIndex, bytes[position] < 0x80 else { return try readLongVarint() }
        defer { position += 1 }
        return UInt64(bytes[position])
    }

    @usableFromInline
    mutating func readLongVarint() throws(MalformedInput) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while true {
            let byte = try readByte()
            if shift == 63, byte > 1 { throw MalformedInput("a varint exceeds 64 bits") }
            value |= UInt64(byte & 0x7F) << shift
            if byte & 0x80 == 0 { return value }
            shift += 7
        }
    }

    public mutating func readSignedVarint() throws(MalformedInput) -> Int64 {
        let value = try readVarint()
        return Int64(bitPattern: value >> 1) ^ -Int64(bitPattern: value & 1)
    }

    /// Reads a count, index or length: a varint in `0...limit`.
    public mutating func readCount(limit: Int, of what: StaticString) throws(MalformedInput) -> Int {
        let value = try readVarint()
        guard value <= UInt64(limit) else { throw MalformedInput("\(what): \(value) is over the limit of \(limit)") }
        return Int(value)
    }

    /// A slice of the input, without a copy.
    @inlinable @inline(__always)
    public mutating func read(count: Int) throws(MalformedInput) -> ArraySlice<UInt8> {
        guard count >= 0, count <= remaining else { throw Self.truncated(count, remaining) }
        defer { position += count }
        return bytes[position..<(position + count)]
    }

    @usableFromInline @inline(never)
    static func truncated(_ wanted: some BinaryInteger, _ left: Int) -> MalformedInput {
        MalformedInput("truncated: \(wanted) bytes wanted, \(left) left")
    }

    /// Skips `count` of the remaining bytes.
    @inlinable
    package mutating func skip(_ count: Int) {
        precondition((0...remaining).contains(count), "cannot skip past the end of the input")
        position += count
    }

    /// Reads length-prefixed bytes.
    public mutating func readBytes() throws(MalformedInput) -> ArraySlice<UInt8> {
        let count = try readVarint()
        guard count <= UInt64(remaining) else { throw Self.truncated(count, remaining) }
        return try read(count: Int(count))
    }

    /// Reads length-prefixed UTF-8. Throws if it is invalid.
    public mutating func readString() throws(MalformedInput) -> String {
        guard let text = String(validating: try readBytes(), as: UTF8.self) else { throw MalformedInput("a name is not UTF-8") }
        return text
    }

    public mutating func readActor() throws(MalformedInput) -> ActorID {
        let slice = try read(count: 16)
        return slice.withUnsafeBytes {
            ActorID(
                high: UInt64(bigEndian: $0.loadUnaligned(as: UInt64.self)),
                low: UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self)))
        }
    }

    public mutating func readFingerprint() throws(MalformedInput) -> Fingerprint {
        let actor = try readActor()
        return Fingerprint(high: actor.high, low: actor.low)
    }

    public mutating func readAddress() throws(MalformedInput) -> Address {
        let family = try readByte()
        switch family {
        case 4:
            let slice = try read(count: 4)
            let ipv4 = slice.reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
            return Address(ipv4: ipv4, port: try readPort())
        case 6:
            let host = try readActor()
            return Address(high: host.high, low: host.low, port: try readPort())
        default:
            throw MalformedInput("address family \(family) is neither 4 nor 6")
        }
    }

    /// Returns a reader for a length-prefixed record. Bytes that the caller leaves unread are fields of a newer release and are skipped.
    @inlinable
    public mutating func readRecord() throws(MalformedInput) -> ByteReader { ByteReader(try readBytes()) }

    private mutating func readPort() throws(MalformedInput) -> UInt16 {
        let slice = try read(count: 2)
        return UInt16(slice[slice.startIndex]) << 8 | UInt16(slice[slice.startIndex + 1])
    }
}
