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
