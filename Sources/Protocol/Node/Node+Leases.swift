/// Carries the messages of migration leases between the controllers of two members.
extension Node {
    /// What a driver has to send for a message, and where; nil if its receiver is no member. It changes nothing in the node.
    package func outgoing(_ message: LeaseMessage) -> (bytes: [UInt8], address: Address)? {
        membership.members.member(message.receiver).map { (message.bytes(cluster: configuration.cluster), $0.address) }
    }

    mutating func receiveLeaseMessage(_ reader: ByteReader, from source: Address, into effects: inout Effects) {
        effects.append(.measure(.received(.membership, bytes: Envelope.overhead + reader.remaining)))
        do throws(MalformedInput) {
            // The message may be meant for an earlier holder of this address. Only a member may have writes held.
            guard let message = try LeaseMessage(from: reader), message.receiver == configuration.actor,
                message.sender != configuration.actor, membership.members.member(message.sender) != nil
            else { return }
            effects.append(notification: .lease(message))
        } catch {
            effects.append(.notify(.malformed(from: source, reason: "a lease message: \(error)")))
        }
    }
}
