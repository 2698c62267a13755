import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Makes nodes appear to run an older or newer release by rewriting the bytes that enter and leave them.
///
/// The nodes themselves always run this build's code. A run in which all nodes use this build's wire version never calls the translator.
struct WireTranslator {
    /// Decides when a newer release sends messages of unknown kinds.
    var random: Random
    /// True once any process has been given a different wire version.
    private(set) var isActive = false

    init(random: Random) { self.random = random }

    /// The space that a newer release reserves in each datagram for its own fields.
    static let laterFieldBytes = 48

    /// Sets the wire version of a host's next process.
    mutating func change(_ host: SimulatedHost, to wire: WireVersion) {
        host.nextWire = wire
        if wire != .own { isActive = true }
    }

    // MARK: Out

    /// Translates an outgoing effect to the host's wire version.
    mutating func translated(_ effect: Effect, of host: SimulatedHost) -> [Effect] {
        switch host.wire {
        case .own: return [effect]
        case .earlier:
            switch effect {
            case .sendDatagram(let to, let bytes): return [.sendDatagram(to: to, bytes: EarlierWire.shrunk(bytes))]
            case .sendMessage(let to, let bytes): return [.sendMessage(to: to, bytes: EarlierWire.shrunk(bytes))]
            default: return [effect]
            }
        case .laterMinor: return later(effect, of: host)
        case .otherMajor:
            switch effect {
            case .sendDatagram(let to, let bytes): return [.sendDatagram(to: to, bytes: Self.relabelled(bytes))]
            case .sendMessage(let to, let bytes): return [.sendMessage(to: to, bytes: Self.relabelled(bytes))]
            case .writeSession(let id, let bytes):
                return [.writeSession(id, bytes: LaterWire.startsWithEnvelope(bytes) ? Self.relabelled(bytes) : bytes)]
            default: return [effect]
            }
        }
    }

    private mutating func later(_ effect: Effect, of host: SimulatedHost) -> [Effect] {
        let limits = host.settings.limits
        let wire = LaterWire(datagramBytes: limits.datagramBytes, messageBytes: limits.messageBytes)
        switch effect {
        case .sendDatagram(let to, let bytes):
            let grown = Effect.sendDatagram(to: to, bytes: wire.grown(bytes, isDatagram: true))
            guard random.below(8) == 0 else { return [grown] }
            return [.sendDatagram(to: to, bytes: LaterWire.unknownMessage(like: bytes)), grown]
        case .sendMessage(let to, let bytes):
            let grown = Effect.sendMessage(to: to, bytes: wire.grown(bytes, isDatagram: false))
            guard random.below(8) == 0 else { return [grown] }
            return [.sendMessage(to: to, bytes: LaterWire.unknownMessage(like: bytes)), grown]
        case .writeSession(let id, let bytes): return [.writeSession(id, bytes: wire.grownSession(bytes))]
        default: return [effect]
        }
    }

    /// Swaps the major version number between this build's and the next.
    private static func relabelled(_ bytes: [UInt8]) -> [UInt8] {
        guard let version = bytes.first else { return bytes }
        var bytes = bytes
        bytes[0] = version == Envelope.wireVersion ? Envelope.wireVersion + 1 : Envelope.wireVersion
        return bytes
    }

    // MARK: In

    func translated(_ event: Event, for host: SimulatedHost) -> Event {
        switch (host.wire, event) {
        case (.earlier, .datagramReceived(let from, let bytes)): return .datagramReceived(from: from, bytes: EarlierWire.shrunk(bytes))
        case (.earlier, .messageReceived(let from, let bytes)): return .messageReceived(from: from, bytes: EarlierWire.shrunk(bytes))
        case (.laterMinor, .transactionCommitted(let chunks)): return .transactionCommitted(chunks.map(LaterWire.grown))
        case (.otherMajor, .datagramReceived(let from, let bytes)): return .datagramReceived(from: from, bytes: Self.relabelled(bytes))
        case (.otherMajor, .messageReceived(let from, let bytes)): return .messageReceived(from: from, bytes: Self.relabelled(bytes))
        case (.otherMajor, .sessionReceived(let id, let bytes)):
            return .sessionReceived(id, bytes: host.startedSessions.insert(id).inserted ? Self.relabelled(bytes) : bytes)
        default: return event
        }
    }
}
