/// Tells a node that it has been removed from the cluster, in reply to one of its membership packets (`Sources/Protocol/wire-format.md`).
///
/// Its message kind is not a case of `MessageKind`, which is public and cannot gain cases. Older releases skip it.
struct RemovalNotice: Hashable, Sendable {
    static let kind: UInt8 = 7

    var sender: ActorID
    var removal: HostRemoval

    init(sender: ActorID, removal: HostRemoval) {
        self.sender = sender
        self.removal = removal
    }

    /// - Parameter reader: positioned after the envelope.
    init(from reader: ByteReader) throws(MalformedInput) {
        var reader = reader
        var fields = try reader.readRecord()
        sender = try fields.readActor()
        var content = try fields.readRecord()
        removal = try HostRemoval(from: &content)
    }

    /// Encodes the notice as a datagram.
    func bytes(cluster: UInt16) -> [UInt8] {
        var writer = Envelope(cluster: cluster, kind: .membership).writer(capacity: 256)
        writer.replace(at: Envelope.overhead - 1, with: Self.kind)
        writer.writeRecord { fields in
            fields.write(sender)
            fields.writeRecord { removal.write(to: &$0) }
        }
        return writer.bytes
    }
}
