/// Tells a node that the address it advertises belongs to another member, so that no peer can reach it there
/// (`Sources/Protocol/wire-format.md`).
///
/// Its message kind is not a case of `MessageKind`, which is public and cannot gain cases. Older releases skip it.
struct AddressNotice: Hashable, Sendable {
    static let kind: UInt8 = 4

    /// The address that the receiver advertises.
    var address: Address
    /// The member that has that address.
    var holder: ActorID

    init(address: Address, holder: ActorID) {
        self.address = address
        self.holder = holder
    }

    /// - Parameter reader: positioned after the envelope.
    init(from reader: ByteReader) throws(MalformedInput) {
        var reader = reader
        var fields = try reader.readRecord()
        address = try fields.readAddress()
        holder = try fields.readActor()
    }

    /// Starts a notice datagram. An empty notice says only that the receiver's packet arrived.
    static func writer(cluster: UInt16) -> ByteWriter {
        var writer = Envelope(cluster: cluster, kind: .membership).writer(capacity: 40)
        writer.replace(at: Envelope.overhead - 1, with: kind)
        return writer
    }

    /// Encodes the notice as a datagram.
    func bytes(cluster: UInt16) -> [UInt8] {
        var writer = Self.writer(cluster: cluster)
        writer.writeRecord { fields in
            fields.write(address)
            fields.write(holder)
        }
        return writer.bytes
    }
}
