/// Notices that tell a misconfigured node why it has no peers: it has another cluster ID, or advertises the address of another member.
extension Node {
    /// Without a reply, a node with the wrong cluster ID would never learn why it is alone. The reply is an empty notice, which is never
    /// answered in turn.
    mutating func ignore(_ envelope: Envelope, from sender: Address, isDatagram: Bool, into effects: inout Effects) {
        if stranger != sender { effects.append(notification: .foreignNodeSeen(sender)) }
        stranger = sender
        effects.append(.measure(.foreignCluster))
        guard isDatagram, envelope.kind == MessageKind.membership.rawValue else { return }
        let bytes = AddressNotice.writer(cluster: configuration.cluster).bytes
        effects.append(.sendDatagram(to: sender, bytes: bytes))
        effects.append(.measure(.sent(.membership, bytes: bytes.count)))
    }
}

extension Node {
    /// Sends the notice to a node that announced itself with another member's address, at the address that its packet came from.
    mutating func sendAddressNotice(into effects: inout Effects) {
        guard let (source, notice) = membership.misplaced else { return }
        membership.misplaced = nil
        let bytes = notice.bytes(cluster: configuration.cluster)
        effects.append(.sendDatagram(to: source, bytes: bytes))
        effects.append(.measure(.sent(.membership, bytes: bytes.count)))
    }

    /// - Parameter reader: positioned after the envelope.
    mutating func noticed(_ reader: ByteReader, from sender: Address, into effects: inout Effects) {
        effects.append(.measure(.received(.membership, bytes: Envelope.overhead + reader.remaining)))
        do throws(MalformedInput) {
            let notice = try AddressNotice(from: reader)
            // A late notice may be about a previous address.
            if notice.address == configuration.address, notice.holder != configuration.actor { addressHolder = notice.holder }
        } catch {
            effects.append(.notify(.malformed(from: sender, reason: "an address notice: \(error)")))
        }
    }
}
