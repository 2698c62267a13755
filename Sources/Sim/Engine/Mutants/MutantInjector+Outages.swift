import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// The mistakes behind three outages: a stall that spreads, attempts without a pause, a migration that rewrites every row.
extension MutantInjector {
    /// What a node sends that waits for whoever does not take what it was sent. Timers and the store go on.
    func waiting(_ effect: Effect, of host: Host) -> [Effect] {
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

    /// A packet of membership whose digest is the reader's own.
    func withOwnDigest(_ bytes: [UInt8], at host: Host) -> [UInt8] {
        guard let process = host.process, bytes.count > Envelope.overhead, bytes[3] == MessageKind.membership.rawValue else { return bytes }
        var reader = ByteReader(bytes[Envelope.overhead...])
        // Pings and acknowledgements: kind, sender, and a body of a number, an actor and the digest.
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
