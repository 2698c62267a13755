import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Mutants (injected bugs) that are modelled on real outages.
extension MutantInjector {
    /// For `stall-spreads`: holds back a node's network effects while a peer that it sent to is paused. Timers and the store continue.
    func waiting(_ effect: Effect, of host: SimulatedHost) -> [Effect] {
        switch effect {
        case .sendDatagram, .sendMessage, .openSession, .writeSession, .finishSession, .resetSession: break
        case .store, .showMembers, .schedule, .notify, .measure: return [effect]
        }
        if let peer = host.waitsFor, hosts[peer].pausedBy > 0 {
            host.heldBack.append(effect)
            return []
        }
        let released = host.heldBack
        host.heldBack = []
        host.waitsFor = nil
        if case .sendMessage(let address, _) = effect, let peer = SimulatedAddress.index(of: address, among: hosts.count),
            hosts[peer].pausedBy > 0
        {
            host.waitsFor = peer
            host.heldBack = [effect]
            return released
        }
        return released + [effect]
    }

    /// For `digest-ignored`: replaces the digest in a membership packet with the receiver's own.
    func withOwnDigest(_ bytes: [UInt8], at host: SimulatedHost) -> [UInt8] {
        guard let process = host.process, bytes.count > Envelope.overhead, bytes[3] == MessageKind.membership.rawValue else { return bytes }
        var reader = ByteReader(bytes[Envelope.overhead...])
        // Pings and acknowledgements consist of a kind, a sender, and a body with a number, an actor and the digest.
        guard let kind = try? reader.readByte(), kind == 1 || kind == 2, (try? reader.readBytes()) != nil,
            var body = try? reader.readRecord(),
            (try? body.readVarint()) != nil, (try? body.readActor()) != nil, body.remaining >= 16
        else { return bytes }
        var writer = ByteWriter()
        writer.write(process.node.ledger.fingerprint)
        var bytes = bytes
        let start = body.rest.startIndex
        bytes.replaceSubrange(start..<(start + 16), with: writer.bytes)
        return bytes
    }
}
