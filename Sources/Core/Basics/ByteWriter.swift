/// Appends the primitive encodings of `Sources/Protocol/wire-format.md` to a byte array.
public struct ByteWriter: Sendable {
    @usableFromInline var storage: [UInt8]

    @inlinable
    public var bytes: [UInt8] { storage }

    public init(capacity: Int = 0) {
        storage = []
        storage.reserveCapacity(capacity)
    }

    @inlinable
    public var count: Int { storage.count }

    @inlinable
    public mutating func write(_ byte: UInt8) { append(byte) }

    @usableFromInline
    mutating func append(_ byte: UInt8) { storage.append(byte) }

    /// Little endian, two bytes.
    public mutating func write(_ value: UInt16) {
        storage.append(UInt8(truncatingIfNeeded: value))
        storage.append(UInt8(truncatingIfNeeded: value >> 8))
    }

    /// Little endian, four bytes.
    public mutating func write(_ value: UInt32) {
        withUnsafeBytes(of: value.littleEndian) { storage.append(contentsOf: $0) }
    }

    /// Little endian, eight bytes.
    public mutating func write(_ value: UInt64) {
        withUnsafeBytes(of: value.littleEndian) { storage.append(contentsOf: $0) }
    }

    /// LEB128: seven bits a byte, low bits first; 1 to 10 bytes.
    public mutating func writeVarint(_ value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            storage.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        storage.append(UInt8(truncatingIfNeeded: rest))
    }

    /// ZigZag, then LEB128.
    public mutating func writeSignedVarint(_ value: Int64) { writeVarint(UInt64(bitPattern: value << 1 ^ value >> 63)) }

    @inlinable
    public mutating func write(contentsOf other: some Collection<UInt8>) { storage.append(contentsOf: other) }

    /// A varint length, then the bytes.
    @inlinable
    public mutating func writeBytes(_ value: some Collection<UInt8>) {
        writeVarint(UInt64(value.count))
        storage.append(contentsOf: value)
    }

    /// UTF-8 with a varint length.
    public mutating func writeString(_ value: String) { writeBytes(value.utf8) }

    /// Sixteen bytes in network order.
    public mutating func write(_ actor: ActorID) {
        withUnsafeBytes(of: (actor.high.bigEndian, actor.low.bigEndian)) { storage.append(contentsOf: $0) }
    }

    /// Sixteen bytes in network order.
    public mutating func write(_ fingerprint: Fingerprint) { write(ActorID(high: fingerprint.high, low: fingerprint.low)) }

    /// 4 or 6, then the 4 or 16 bytes of the address, then the port, all in network order.
    public mutating func write(_ address: Address) {
        if let ipv4 = address.ipv4 {
            let word = 4 << 56 | UInt64(ipv4) << 24 | UInt64(address.port) << 8
            return withUnsafeBytes(of: word.bigEndian) { storage.append(contentsOf: UnsafeRawBufferPointer(rebasing: $0[..<7])) }
        }
        storage.append(6)
        write(ActorID(high: address.high, low: address.low))
        withUnsafeBytes(of: address.port.bigEndian) { storage.append(contentsOf: $0) }
    }

    /// Writes a record: a varint length, then what `body` writes. Readers skip unknown fields at the end of a record.
    @inlinable
    public mutating func writeRecord(_ body: (inout ByteWriter) -> Void) {
        // The body is written in place after a one-byte length, and is moved only if the length needs more bytes.
        let start = storage.count
        storage.append(0)
        body(&self)
        let length = storage.count - start - 1
        guard length >= 0x80 else {
            storage[start] = UInt8(truncatingIfNeeded: length)
            return
        }
        writeLongLength(length, at: start)
    }

    @usableFromInline
    mutating func writeLongLength(_ length: Int, at start: Int) {
        storage[start] = UInt8(truncatingIfNeeded: length) | 0x80
        guard length >= 0x4000 else { return storage.insert(UInt8(length >> 7), at: start + 1) }
        var rest = ByteWriter()
        rest.writeVarint(UInt64(length >> 7))
        storage.insert(contentsOf: rest.bytes, at: start + 1)
    }

    /// Replaces a byte that was written before.
    @inlinable
    package mutating func replace(at index: Int, with byte: UInt8) { storage[index] = byte }

    /// Discards everything after the first `count` bytes.
    package mutating func truncate(to count: Int) { storage.removeSubrange(count...) }

    /// Gives `body` a temporary buffer of `capacity` bytes, and appends as many bytes from its start as `body` returns.
    @inlinable
    package mutating func write(capacity: Int, _ body: (UnsafeMutableRawBufferPointer) -> Int) {
        withUnsafeTemporaryAllocation(byteCount: capacity, alignment: 8) { buffer in
            let count = body(buffer)
            storage.append(contentsOf: UnsafeRawBufferPointer(rebasing: buffer[..<count]))
        }
    }
}
