/// What a datagram or message obliges its receiver to, and what its sender vouches for: read beside the node, by whoever wants to know
/// whether nodes do what they must.
package struct Overheard: Sendable {
    /// A probe: its target has to acknowledge this number.
    package private(set) var probe: (sequence: UInt64, target: ActorID)?
    /// The number of the probe that is acknowledged.
    package private(set) var acknowledged: UInt64?
    /// What the sender has.
    package private(set) var digest: (of: ActorID, value: Fingerprint)?
    /// Members that are said to be suspected or down.
    package private(set) var accused: [Member] = []
    /// Versions that a member says it has: the sender, or one whose answer it passes on.
    package private(set) var confirmed: [(holder: ActorID, version: ActorVersion)] = []

    /// Of bytes that this build cannot read, nothing.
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
