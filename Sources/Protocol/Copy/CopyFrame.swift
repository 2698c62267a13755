/// The frames of a snapshot transfer in a sync session (`docs/reference/wire-format.md`, "Snapshots"). Only members that advertise
/// `MemberFeatures.copies` are asked for a snapshot.
enum CopyFrame: Hashable, Sendable {
    private enum Kind: UInt8 {
        case ask = 1
        case decline, offer, piece, more
    }

    /// Taker: give a copy, if that is cheaper than these versions.
    case ask(Ask)
    /// Giver: no; the session goes on with versions. Nil for a reason of a later build.
    case decline(Reason?)
    /// Giver: the pieces of this copy follow, from `offset` on.
    case offer(copy: UInt64, offset: UInt64, databaseBytes: UInt64)
    /// Giver: the next bytes; as many as were asked for, but in the last one.
    case piece([UInt8], isLast: Bool)
    /// Taker: a piece is written, so another one may come.
    case more

    struct Ask: Hashable, Sendable {
        /// As in `CopyFacts`.
        var shape: UInt64
        var room: UInt64
        var pieceBytes: Int
        /// The copy of which the taker has the first `offset` bytes; both 0 when it has none.
        var copy: UInt64 = 0
        var offset: UInt64 = 0
        var wants: [ReadRequest.Want]
    }

    enum Reason: UInt8, Hashable, Sendable, CaseIterable {
        case busy = 1
        case notWorth, unable, otherShape, noRoom

        var text: String {
            switch self {
            case .busy: "gives copies to others"
            case .notWorth: "finds versions cheaper"
            case .unable: "cannot make one at present"
            case .otherShape: "has other tables or columns"
            case .noRoom: "has a database for whose copy there is too little room here"
            }
        }
    }

    /// Nil for a kind of a later build.
    static func read(from reader: inout ByteReader) throws(MalformedInput) -> CopyFrame? {
        switch Kind(rawValue: try reader.readByte()) {
        case .ask:
            let (shape, room) = (try reader.readUInt64(), try reader.readVarint())
            let pieceBytes = try reader.readCount(limit: CopyLimits.pieceBytes.upperBound, of: "bytes of a piece")
            guard CopyLimits.pieceBytes.contains(pieceBytes) else { throw MalformedInput("pieces of only \(pieceBytes) bytes") }
            let (copy, offset) = (try reader.readUInt64(), try reader.readVarint())
            let wants = try reader.readWants(limit: CopyLimits.wants)
            return .ask(Ask(shape: shape, room: room, pieceBytes: pieceBytes, copy: copy, offset: offset, wants: wants))
        case .decline: return .decline(Reason(rawValue: try reader.readByte()))
        case .offer: return .offer(copy: try reader.readUInt64(), offset: try reader.readVarint(), databaseBytes: try reader.readVarint())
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
            writer.writeVarint(ask.room)
            writer.writeVarint(UInt64(ask.pieceBytes))
            writer.write(ask.copy)
            writer.writeVarint(ask.offset)
            writer.writeWants(ask.wants)
        case .decline(let reason):
            writer.write(Kind.decline.rawValue)
            writer.write(reason?.rawValue ?? 0)
        case .offer(let copy, let offset, let databaseBytes):
            writer.write(Kind.offer.rawValue)
            writer.write(copy)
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
