/// A fast decoder for the common kind of claim: a member that is not suspect, with an IPv4 address, short attributes and no fields of newer
/// releases. While a cluster forms, every node reads thousands of these from each list.
extension MemberClaim {
    /// The content of such a claim. It holds no references, so passing it needs no reference counting.
    struct Plain {
        let record: MemberRecord
        let incarnation: UInt64
        let state: Member.State
        /// The size of the claim, and of the attributes at its end.
        let length: Int
        let attributes: Int
    }

    /// Decodes the claim at the start of `bytes`. Returns nil if it has another form or is malformed; the general decoder then handles it.
    static func plain(_ bytes: UnsafeRawBufferPointer) -> Plain? {
        // Length, kind, state, actor, family, address, port, and two numbers of at least one byte.
        guard bytes.count >= 28 else { return nil }
        let length = Int(bytes[0]) + 1
        guard length <= 0x80, length >= 28, length <= bytes.count, bytes[1] == itemKind, bytes[19] == 4,
            let state = Member.State(rawValue: bytes[2]), state != .suspect
        else { return nil }
        let actor = ActorID(
            high: UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: 3, as: UInt64.self)),
            low: UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: 11, as: UInt64.self)))
        let address = Address(
            ipv4: UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: 20, as: UInt32.self)),
            port: UInt16(bigEndian: bytes.loadUnaligned(fromByteOffset: 24, as: UInt16.self)))
        var position = 26
        guard address.port != 0, let generation = counter(bytes, &position, end: length),
            let incarnation = counter(bytes, &position, end: length)
        else { return nil }
        var attributes = 0
        if position < length {
            attributes = Int(bytes[position])
            guard attributes < 0x80, position + 1 + attributes == length else { return nil }
        }
        let record = MemberRecord(actor: actor, address: address, generation: generation)
        return Plain(record: record, incarnation: incarnation, state: state, length: length, attributes: attributes)
    }

    /// Reads a varint of at most eight bytes; nil if it is longer or does not end before `end`.
    private static func counter(_ bytes: UnsafeRawBufferPointer, _ position: inout Int, end: Int) -> UInt64? {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while position < end, shift < 56 {
            let byte = bytes[position]
            position += 1
            value |= UInt64(byte & 0x7F) << shift
            if byte & 0x80 == 0 { return value }
            shift += 7
        }
        return nil
    }
}
