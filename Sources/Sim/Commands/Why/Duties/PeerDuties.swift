import PatinaProtocol
import PatinaSimEngine
import PatinaSimScenario

/// What a node owes its peers within the step in which it hears from them, or speaks to them.
struct PeerDuties {
    /// Sync sessions that each process has opened.
    private var opened: [Life: UInt64] = [:]

    mutating func lapse(in ioLog: NodeIOLog) -> String? {
        for case (let host, .openSession) in ioLog.effects { opened[Life(host), default: 0] += 1 }
        // Whoever speaks another major version understands nothing, and rightly.
        for (host, event) in ioLog.events where host.isUp && host.wire != .otherMajor {
            if let words = lapse(of: host, given: event, effects: ioLog.effects.filter { $0.host === host }.map(\.effect)) {
                return "node:\(host.index) \(words)"
            }
        }
        return nil
    }

    private func lapse(of host: Host, given event: Event, effects: [Effect]) -> String? {
        if host.process?.node.nextSession ?? 0 > opened[Life(host)] ?? 0 { return "waits in a sync session that it has opened with nobody" }
        let sent = effects.compactMap(\.sentBytes).map(Overheard.init)
        let confirmed = sent.flatMap(\.confirmed).filter { $0.holder == host.identity }.map(\.version)
        if let lacking = confirmed.first(where: { host.ledger?.isComplete($0.actor, $0.version) == false }) {
            return "confirmed version \(lacking.version) of \(lacking.actor), which its store does not have"
        }
        guard let heard = event.receivedBytes.map(Overheard.init), !effects.contains(where: \.isChaos),
            let own = host.process?.node.member(host.identity), own.state == .alive
        else { return nil }
        return Self.neglect(of: heard, by: own, at: host, sent: sent)
    }

    private static func neglect(of heard: Overheard, by own: Member, at host: Host, sent: [Overheard]) -> String? {
        if let probe = heard.probe, probe.target == own.record.actor, !sent.contains(where: { $0.acknowledged == probe.sequence }) {
            return "was probed, and sent no acknowledgement"
        }
        for accused in heard.accused where accused.record.actor == own.record.actor {
            guard (accused.record.generation, accused.incarnation) >= (own.record.generation, own.incarnation) else { continue }
            return "heard that it is \(accused.state == .down ? "down" : "suspected") at incarnation \(accused.incarnation), "
                + "and did not object with a higher one"
        }
        if let (peer, digest) = heard.digest, peer != own.record.actor, host.process?.node.hasNoted(digest, of: peer) == false {
            return "heard that \(peer) has other versions than it ever had, and took no note to ask for them"
        }
        return nil
    }
}

extension Event {
    fileprivate var receivedBytes: [UInt8]? {
        switch self {
        case .datagramReceived(_, let bytes), .messageReceived(_, let bytes): bytes
        default: nil
        }
    }
}

extension Effect {
    fileprivate var sentBytes: [UInt8]? {
        switch self {
        case .sendDatagram(_, let bytes), .sendMessage(_, let bytes): bytes
        default: nil
        }
    }

    /// A chaos point has struck: it makes a node leave out what it may leave out.
    fileprivate var isChaos: Bool { if case .measure(.chaos) = self { true } else { false } }
}
