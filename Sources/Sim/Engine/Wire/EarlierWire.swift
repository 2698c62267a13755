import PatinaProtocol

/// Makes of what this build writes what an earlier one did, which knew no attributes of members. What such a build is sent, it reads as if
/// it had been written so.
enum EarlierWire {
    /// An envelope and a body; anything but membership, and what does not look as the document says, is left as it is.
    static func shrunk(_ bytes: [UInt8]) -> [UInt8] {
        guard bytes.count > Envelope.overhead, MessageKind(rawValue: bytes[3]) == .membership else { return bytes }
        var reader = ByteReader(bytes[Envelope.overhead...])
        var writer = ByteWriter(capacity: bytes.count)
        writer.write(contentsOf: bytes.prefix(Envelope.overhead))
        do throws(MalformedInput) {
            let kind = try reader.readByte()
            // The machines behind the border would understand what such a build skips.
            writer.write(kind <= MembershipLayout.lastKind ? kind : .max)
            let head = try reader.readBytes()
            writer.writeBytes(head.prefix(try MembershipLayout.headBytes(head)))
            let body = try reader.readBytes()
            writer.writeBytes(body.prefix(MembershipLayout.bodyBytes(kind: kind) ?? body.count))
            while !reader.isAtEnd {
                let item = try reader.readBytes()
                writer.writeBytes(item.prefix(try MembershipLayout.claimBytes(item) ?? item.count))
            }
        } catch {
            return bytes
        }
        return writer.bytes
    }
}
