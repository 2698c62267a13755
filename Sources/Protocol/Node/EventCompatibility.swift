// Conversions between `NodeInput` and the public `Event`.
//
// `Event` is frozen, because programs with their own engine switch over it exhaustively. A command is therefore encoded as an event that
// would otherwise be meaningless. Event logs store the same encoding. No other file depends on that encoding. StoreCompatibility.swift does
// the same for the store's types.

extension Event {
    /// Compares all rows with those of other members now. `NodeStatus.audit` shows the outcome.
    public static let auditWanted = Event.storeChanged([])

    /// The node has a new address: it announces the address and rejoins from there.
    public static func addressChanged(_ address: Address) -> Event { .sessionOpened(SessionID(.node, .max), from: address) }

    package init(_ input: NodeInput) {
        switch input {
        case .event(let event): self = event
        case .command(.audit): self = .auditWanted
        case .command(.move(let address)): self = .addressChanged(address)
        case .command(.gossipHealth): self = .deadlinePassed(.healthGossipDue)
        case .command(let command): self = .sessionReceived(.commands, bytes: command.bytes)
        case .storeReplied(let token, let reply): self = .stored(token, StoreResult(reply))
        case .storeUpdated(let update): self = .storeChanged(update.encoded)
        }
    }

    /// The command that this event encodes; nil for an ordinary event.
    @inline(__always)
    package var encodedCommand: NodeCommand? {
        switch self {
        case .storeChanged(let changes) where changes.isEmpty: .audit
        case .sessionOpened(let session, let address) where session.initiator == .node: .move(to: address)
        case .sessionReceived(let session, let bytes) where session == .commands: try? NodeCommand(bytes: bytes)
        case .deadlinePassed(.sync(.request(let session))) where session.initiator == .peer: .gossipHealth
        default: nil
        }
    }
}

extension SessionID {
    /// No real session has this number. Its data is any command, so a new command needs no new encoding.
    fileprivate static var commands: SessionID { SessionID(.node, .max) }
}

extension NodeCommand {
    private enum Tag: UInt8 { case audit, move, reportHealth, requestLags, gossipHealth, handOver, advertiseKeys, askForPosition, stand }

    fileprivate var bytes: [UInt8] {
        var writer = ByteWriter()
        func write(_ tag: Tag, _ fields: (inout ByteWriter) -> Void = { _ in }) {
            writer.write(tag.rawValue)
            fields(&writer)
        }
        switch self {
        case .audit: write(.audit)
        case .move(let address): write(.move) { $0.write(address) }
        case .reportHealth(let report): write(.reportHealth) { $0.writeBytes(report) }
        case .requestLags: write(.requestLags)
        case .gossipHealth: write(.gossipHealth)
        case .handOver(let timeout, let hasUnlistedHosts):
            write(.handOver) { $0.write(timeout) }
            writer.write(UInt8(hasUnlistedHosts ? 1 : 0))
        case .advertiseKeys(let keys): write(.advertiseKeys) { $0.writeBytes(keys.flatMap(\.bytes)) }
        case .askForPosition(let member, let number):
            write(.askForPosition) { $0.write(member) }
            writer.writeVarint(number)
        case .stand(let standing): write(.stand) { $0.write(standing.rawValue) }
        }
        return writer.bytes
    }

    @inline(never)
    fileprivate init(bytes: [UInt8]) throws(MalformedInput) {
        var reader = ByteReader(bytes)
        switch try reader.readCase("command") as Tag {
        case .audit: self = .audit
        case .move: self = .move(to: try reader.readAddress())
        case .reportHealth: self = .reportHealth(Array(try reader.readBytes()))
        case .requestLags: self = .requestLags
        case .gossipHealth: self = .gossipHealth
        case .handOver: self = .handOver(timeout: try reader.readDuration(), hasUnlistedHosts: try reader.readByte() != 0)
        case .advertiseKeys: self = .advertiseKeys(PublicKeyID.list(try reader.readBytes()))
        case .askForPosition: self = .askForPosition(of: try reader.readActor(), number: try reader.readVarint())
        case .stand: self = .stand(try reader.readCase("standing"))
        }
    }
}

extension Timer {
    /// Queued health reports are due to be gossiped. Encoded as the request timer of a session in which this node makes no requests.
    static let healthGossipDue = Timer.sync(.request(SessionID(.peer, .max)))
}
