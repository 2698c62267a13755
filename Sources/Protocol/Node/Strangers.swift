/// Nodes of other clusters ignore each other, but tell each other that they do.
extension Node {
    /// Without an answer a node with a wrong cluster number would not learn why it is alone. The answer is a notice without content, to
    /// which nobody answers.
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
