import PatinaProtocol

/// Locates the member attributes in the records of a membership packet, which follow the fields of the first release. It is written from
/// `Sources/Protocol/wire-format.md` and does not use the real decoder.
enum MembershipLayout {
    /// The highest packet kind of the first release.
    static let lastKind: UInt8 = 8

    /// Bytes of the sender's record before its attributes.
    static func headBytes(_ record: ArraySlice<UInt8>) throws(MalformedInput) -> Int {
        var reader = ByteReader(record)
        try skipMember(&reader)
        return record.count - reader.remaining
    }

    /// The size of an item before its attributes, or nil if it is not a claim that the first release knew.
    static func claimBytes(_ item: ArraySlice<UInt8>) throws(MalformedInput) -> Int? {
        var reader = ByteReader(item)
        guard try reader.readByte() == 1 else { return nil }
        let state = try reader.readByte()
        guard state <= 3 else { return nil }
        try skipMember(&reader)
        if state == 1 { _ = try reader.read(count: 4 * (try reader.readCount(limit: reader.remaining, of: "marks"))) }
        return item.count - reader.remaining
    }

    /// The body size in the first release, for packet kinds that now carry attributes; otherwise nil.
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
