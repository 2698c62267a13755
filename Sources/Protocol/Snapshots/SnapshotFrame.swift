/// A frame of a snapshot transfer within a sync session (`Sources/Protocol/wire-format.md`). Only members that advertise
/// `MemberFeatures.snapshots` are asked.
enum SnapshotFrame: Hashable, Sendable {
    private enum Kind: UInt8 {
        case ask = 1
        case decline, offer, piece, more
    }

    /// Receiver: requests a snapshot, if that is cheaper than these versions.
    case ask(Ask)
    /// Sender: declines, and the session continues with versions. The reason is nil if it comes from a newer release.
    case decline(Reason?)
    /// Sender: the pieces of this snapshot follow, starting at `offset`.
    case offer(snapshot: UInt64, offset: UInt64, databaseBytes: UInt64)
    /// Sender: the next piece. All but the last have the requested size.
    case piece([UInt8], isLast: Bool)
    /// Receiver: a piece has been written, so another may be sent.
    case more

    struct Ask: Hashable, Sendable {
        /// As in `SnapshotEstimate`.
        var shape: UInt64
        var freeSpace: UInt64
        var pieceBytes: Int
        /// The snapshot of which the receiver already has the first `offset` bytes; both are 0 if it has none.
        var snapshot: UInt64 = 0
        var offset: UInt64 = 0
        var wants: [ReadRequest.Want]
    }

    enum Reason: UInt8, Hashable, Sendable, CaseIterable {
        case busy = 1
        case notWorth, unable, otherShape, noSpace

        var text: String {
            switch self {
            case .busy: "is busy sending a snapshot to other nodes"
            case .notWorth: "estimates that syncing the versions is cheaper"
            case .unable: "cannot make a snapshot now"
            case .otherShape: "has different tables or columns"
            case .noSpace: "has a database that is too large for the free disk space on this node"
            }
        }
    }

    /// Returns nil for a kind from a newer release.
    static func read(from reader: inout ByteReader) throws(MalformedInput) -> SnapshotFrame? {
        switch Kind(rawValue: try reader.readByte()) {
        case .ask:
            let (shape, freeSpace) = (try reader.readUInt64(), try reader.readVarint())
            let pieceBytes = try reader.readCount(limit: SnapshotLimits.pieceBytes.upperBound, of: "snapshot piece size")
            guard SnapshotLimits.pieceBytes.contains(pieceBytes) else {
                throw MalformedInput("snapshot piece size of \(pieceBytes) bytes is too small")
            }
            let (snapshot, offset) = (try reader.readUInt64(), try reader.readVarint())
            let wants = try reader.readWants(limit: SnapshotLimits.wants)
            return .ask(Ask(shape: shape, freeSpace: freeSpace, pieceBytes: pieceBytes, snapshot: snapshot, offset: offset, wants: wants))
        case .decline: return .decline(Reason(rawValue: try reader.readByte()))
        case .offer:
            return .offer(snapshot: try reader.readUInt64(), offset: try reader.readVarint(), databaseBytes: try reader.readVarint())
        case .piece:
            let isLast = try reader.readByte() != 0
            return .piece(Array(try reader.readBytes()), isLast: isLast)
        case .more: return .more
        case nil: return nil
        }
    }

    func write(to writer: inout ByteWriter) {
        switch self {
        case .ask(let ask):
            writer.write(Kind.ask.rawValue)
            writer.write(ask.shape)
            writer.writeVarint(ask.freeSpace)
            writer.writeVarint(UInt64(ask.pieceBytes))
            writer.write(ask.snapshot)
            writer.writeVarint(ask.offset)
            writer.writeWants(ask.wants)
        case .decline(let reason):
            writer.write(Kind.decline.rawValue)
            writer.write(reason?.rawValue ?? 0)
        case .offer(let snapshot, let offset, let databaseBytes):
            writer.write(Kind.offer.rawValue)
            writer.write(snapshot)
            writer.writeVarint(offset)
            writer.writeVarint(databaseBytes)
        case .piece(let bytes, let isLast):
            writer.write(Kind.piece.rawValue)
            writer.write(UInt8(isLast ? 1 : 0))
            writer.writeBytes(bytes)
        case .more: writer.write(Kind.more.rawValue)
        }
    }
}
