import PatinaProtocol

/// Converts membership packets to those of an older release that has no member attributes. It is applied to both what such a node sends and
/// what it receives.
enum EarlierWire {
    /// Converts an envelope and its body. Other message kinds, and bytes that do not match the documented format, are returned unchanged.
    static func shrunk(_ bytes: [UInt8]) -> [UInt8] {
        guard bytes.count > Envelope.overhead, MessageKind(rawValue: bytes[3]) == .membership else { return bytes }
        var reader = ByteReader(bytes[Envelope.overhead...])
        var writer = ByteWriter(capacity: bytes.count)
        writer.write(contentsOf: bytes.prefix(Envelope.overhead))
        do throws(MalformedInput) {
            let kind = try reader.readByte()
            // Hide newer packet kinds, which the node's real code would understand but the older release skips.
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
