/// Decodes a datagram or message for an outside observer: what it obliges the receiver to do, and what the sender asserts. The simulator
/// uses this to check that nodes meet their obligations.
package struct ObservedMessage: Sendable {
    /// A ping, which its target must acknowledge with this sequence number.
    package private(set) var probe: (sequence: UInt64, target: ActorID)?
    /// The sequence number of the ping that is acknowledged.
    package private(set) var acknowledged: UInt64?
    /// The sender's ledger digest.
    package private(set) var digest: (of: ActorID, value: Fingerprint)?
    /// The members that are claimed to be suspect or down.
    package private(set) var accused: [Member] = []
    /// The versions that a member confirms to have. It is the sender, or a member whose confirmation the sender forwards.
    package private(set) var confirmed: [(holder: ActorID, version: ActorVersion)] = []

    /// Bytes that cannot be decoded give an empty result.
    package init(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        switch (try? Envelope.read(from: &reader)).flatMap({ MessageKind(rawValue: $0.kind) }) {
        case .membership: if let packet = try? MembershipPacket(reader.rest) { take(packet) }
        case .broadcast: if (try? takeRecords(from: &reader)) == nil { confirmed = [] }
        case .sync, nil: break
        }
    }

    private mutating func take(_ packet: MembershipPacket) {
        if case .ping(let sequence, let target, let value) = packet.body {
            (probe, digest) = ((sequence, target), (packet.sender.actor, value))
        } else if case .acknowledgement(let sequence, _, let value) = packet.body {
            (acknowledged, digest) = (sequence, (packet.sender.actor, value))
        }
        accused = packet.claims.filter { $0.state == .suspect || $0.state == .down }.map {
            Member(record: $0.record, incarnation: $0.incarnation, state: $0.state)
        }
    }

    private mutating func takeRecords(from reader: inout ByteReader) throws(MalformedInput) {
        while !reader.isAtEnd {
            guard case .confirmation(let list, let holder)? = try BroadcastRecord.read(from: &reader) else { continue }
            confirmed += list.versions.map { (holder, ActorVersion(list.actor, $0)) }
        }
    }
}
