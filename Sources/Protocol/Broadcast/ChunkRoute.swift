/// What the receiver of chunks is to do with them, besides storing them.
///
/// A route names a part of the cluster, not members. Whoever takes it on divides it by what it knows itself, so nodes whose lists of
/// members differ double nobody, and leave out only those that the last of them has not heard of.
struct ChunkRoute: Hashable, Sendable {
    enum Duty: Hashable, Sendable {
        case none
        /// The members of the receiver's own region whose actors lie within.
        case span(Span)
        /// All members of the region that has this hash.
        case region(UInt64)
        /// Everybody.
        case world
    }

    /// Actors from one on, up to another one that is not among them.
    struct Span: Hashable, Sendable {
        var start = ActorID(high: 0, low: 0)
        /// Nil: there is no end.
        var end: ActorID?
    }

    /// Which members pass chunks on: no member does it in both trees as long as there are others.
    enum Tree: UInt8, Hashable, Sendable {
        case first, second

        /// The tree in which a member is preferred as an inner node.
        init(of actor: ActorID) { self = mixed(actor.high ^ actor.low.rotated(by: 17)) & 1 == 0 ? .first : .second }
    }

    var tree: Tree
    var duty: Duty
    /// Somebody before did not answer, and this is the way around it.
    var isRepair = false

    /// Tells this duty from others; never 0. Nil when there is nothing to do.
    var mark: UInt32? {
        var hasher = Fingerprint.Hasher()
        switch duty {
        case .none: return nil
        case .world: hasher.combine(1 as UInt64)
        case .region(let name): for word in [2, name] { hasher.combine(word) }
        case .span(let span):
            hasher.combine(span.start)
            hasher.combine(span.end ?? ActorID(high: .max, low: .max))
        }
        return UInt32(truncatingIfNeeded: hasher.finish().low) | 1
    }

    func with(_ duty: Duty) -> ChunkRoute { ChunkRoute(tree: tree, duty: duty, isRepair: isRepair) }
}

/// Asks for a receipt.
struct Ticket: Hashable, Sendable {
    /// Where the receipt goes.
    var address: Address
    var number: UInt64
}

/// A chunk on its way through this node.
struct Payload: Sendable {
    var id: ChunkID
    var bytes: ArraySlice<UInt8>
    /// Links travelled so far.
    var hops: UInt64

    /// One of several chunks of a version, or a single large value.
    var isBulky: Bool { !id.isComplete || bytes.count > 32 * 1_024 }
}

/// The beginning of a routed record; `count` times hops and a chunk follow.
struct RoutedHead: Hashable, Sendable {
    var route: ChunkRoute
    var ticket: Ticket?
    var count: Int

    private enum Flag {
        static let secondTree: UInt8 = 1
        static let dutyShift: UInt8 = 1
        static let repair: UInt8 = 8
        static let ticket: UInt8 = 16
        static let spanEnds: UInt8 = 32
    }

    /// More than any head takes.
    static let bytes = 80

    init(route: ChunkRoute, ticket: Ticket?, count: Int) {
        self.route = route
        self.ticket = ticket
        self.count = count
    }

    init(from reader: inout ByteReader) throws(MalformedInput) {
        let flags = try reader.readByte()
        route = ChunkRoute(tree: flags & Flag.secondTree == 0 ? .first : .second, duty: .none, isRepair: flags & Flag.repair != 0)
        switch flags >> Flag.dutyShift & 3 {
        case 0: break
        case 1:
            var span = ChunkRoute.Span(start: try reader.readActor())
            if flags & Flag.spanEnds != 0 { span.end = try reader.readActor() }
            route.duty = .span(span)
        case 2: route.duty = .region(try reader.readUInt64())
        default: route.duty = .world
        }
        if flags & Flag.ticket != 0 { ticket = Ticket(address: try reader.readAddress(), number: try reader.readVarint()) }
        count = try reader.readCount(limit: reader.remaining, of: "routed chunks")
    }

    func write(to writer: inout ByteWriter) {
        let flags = route.tree.rawValue | (route.isRepair ? Flag.repair : 0) | (ticket == nil ? 0 : Flag.ticket)
        switch route.duty {
        case .none: writer.write(flags)
        case .span(let span):
            writer.write(flags | 1 << Flag.dutyShift | (span.end == nil ? 0 : Flag.spanEnds))
            writer.write(span.start)
            if let end = span.end { writer.write(end) }
        case .region(let name):
            writer.write(flags | 2 << Flag.dutyShift)
            writer.write(name)
        case .world: writer.write(flags | 3 << Flag.dutyShift)
        }
        if let ticket {
            writer.write(ticket.address)
            writer.writeVarint(ticket.number)
        }
        writer.writeVarint(UInt64(count))
    }
}
