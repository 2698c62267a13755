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

extension Node {
    /// Tells whoever announced itself from another address than it tells, if that is somebody else's. Its answers go there.
    mutating func tellMisplaced(into effects: inout Effects) {
        guard let (source, notice) = membership.misplaced else { return }
        membership.misplaced = nil
        let bytes = notice.bytes(cluster: configuration.cluster)
        effects.append(.sendDatagram(to: source, bytes: bytes))
        effects.append(.measure(.sent(.membership, bytes: bytes.count)))
    }

    /// - Parameter reader: behind the envelope.
    mutating func noticed(_ reader: ByteReader, from sender: Address, into effects: inout Effects) {
        effects.append(.measure(.received(.membership, bytes: Envelope.overhead + reader.remaining)))
        do throws(MalformedInput) {
            let notice = try AddressNotice(from: reader)
            // A late one may be about a former address.
            if notice.address == configuration.address, notice.holder != configuration.actor { addressHolder = notice.holder }
        } catch {
            effects.append(.notify(.malformed(from: sender, reason: "a notice about an address: \(error)")))
        }
    }
}
