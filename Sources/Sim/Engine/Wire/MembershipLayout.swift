import PatinaProtocol

/// Where the fields that the first build knew end in the records of a membership packet, and those of members' attributes begin. Written
/// from `docs/reference/wire-format.md`, not with the code that reads it.
enum MembershipLayout {
    /// The last kind of packet that the first build knew.
    static let lastKind: UInt8 = 8

    /// Bytes of the sender's record before its attributes.
    static func headBytes(_ record: ArraySlice<UInt8>) throws(MalformedInput) -> Int {
        var reader = ByteReader(record)
        try skipMember(&reader)
        return record.count - reader.remaining
    }

    /// Bytes of an item before the attributes; nil for one that is no claim that the first build knew.
    static func claimBytes(_ item: ArraySlice<UInt8>) throws(MalformedInput) -> Int? {
        var reader = ByteReader(item)
        guard try reader.readByte() == 1 else { return nil }
        let state = try reader.readByte()
        guard state <= 3 else { return nil }
        try skipMember(&reader)
        if state == 1 { _ = try reader.read(count: 4 * (try reader.readCount(limit: reader.remaining, of: "marks"))) }
        return item.count - reader.remaining
    }

    /// Bytes that the first build wrote into the body of a kind with attributes; nil for other kinds.
    static func bodyBytes(kind: UInt8) -> Int? {
        switch kind {
        case 7: 16
        case 8: 1
        default: nil
        }
    }

    /// Actor, address, generation, incarnation.
    private static func skipMember(_ reader: inout ByteReader) throws(MalformedInput) {
        _ = try reader.readActor()
        _ = try reader.readAddress()
        _ = try reader.readVarint()
        _ = try reader.readVarint()
    }
}
