/// Tells a node whose address is another one's, where it is: nobody reaches it at the address that it tells
/// (`docs/reference/wire-format.md`).
///
/// A kind of message beside those of `MessageKind`, because programs switch over these. Earlier builds skip it.
struct AddressNotice: Hashable, Sendable {
    static let kind: UInt8 = 4

    /// What the receiver tells others.
    var address: Address
    /// Who answers there.
    var holder: ActorID

    init(address: Address, holder: ActorID) {
        self.address = address
        self.holder = holder
    }

    /// - Parameter reader: behind the envelope.
    init(from reader: ByteReader) throws(MalformedInput) {
        var reader = reader
        var fields = try reader.readRecord()
        address = try fields.readAddress()
        holder = try fields.readActor()
    }

    /// Begins a datagram. Without content it says no more than that the receiver was heard.
    static func writer(cluster: UInt16) -> ByteWriter {
        var writer = Envelope(cluster: cluster, kind: .membership).writer(capacity: 40)
        writer.replace(at: Envelope.overhead - 1, with: kind)
        return writer
    }

    /// A datagram.
    func bytes(cluster: UInt16) -> [UInt8] {
        var writer = Self.writer(cluster: cluster)
        writer.writeRecord { fields in
            fields.write(address)
            fields.write(holder)
        }
        return writer.bytes
    }
}
