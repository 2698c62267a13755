/// Tells the receiver of some chunks which part of the cluster it must forward them to.
///
/// A route names a part of the cluster instead of individual members. Each receiver subdivides it according to its own member list. Nodes
/// with different lists therefore never deliver to a member twice, and miss only the members that the last forwarder does not know.
struct ChunkRoute: Hashable, Sendable {
    enum Assignment: Hashable, Sendable {
        case none
        /// The members of the receiver's own region whose actor IDs lie in the span.
        case span(Span)
        /// All members of the region with this hash.
        case region(UInt64)
        /// The whole cluster.
        case world
    }

    /// A half-open range of actor IDs.
    struct Span: Hashable, Sendable {
        var start = ActorID(high: 0, low: 0)
        /// Nil if there is no upper bound.
        var end: ActorID?
    }

    /// One of the two regional trees. A member forwards in only one of them, as long as there are other candidates.
    enum Tree: UInt8, Hashable, Sendable {
        case first, second

        /// The tree in which a member is preferred as an inner node.
        init(of actor: ActorID) { self = mixed(actor.high ^ actor.low.rotated(by: 17)) & 1 == 0 ? .first : .second }
    }

    var tree: Tree
    var assignment: Assignment
    /// An earlier member did not acknowledge the assignment, and this route bypasses it.
    var isRepair = false

    /// A non-zero hash of the assignment; nil if there is nothing to forward.
    var mark: UInt32? {
        var hasher = Fingerprint.Hasher()
        switch assignment {
        case .none: return nil
        case .world: hasher.combine(1 as UInt64)
        case .region(let name): for word in [2, name] { hasher.combine(word) }
        case .span(let span):
            hasher.combine(span.start)
            hasher.combine(span.end ?? ActorID(high: .max, low: .max))
        }
        return UInt32(truncatingIfNeeded: hasher.finish().low) | 1
    }

    func with(_ assignment: Assignment) -> ChunkRoute { ChunkRoute(tree: tree, assignment: assignment, isRepair: isRepair) }
}

/// A request that the receiver of a `ChunkRoute` acknowledges its forwarding assignment.
struct Ticket: Hashable, Sendable {
    /// Where to send the acknowledgement.
    var address: Address
    var number: UInt64
}

/// An encoded chunk that this node is forwarding, with its hop count.
struct Payload: Sendable {
    var id: ChunkID
    var bytes: ArraySlice<UInt8>
    /// The number of links crossed so far.
    var hops: UInt64

    /// True for one of several chunks of a version, and for a single large value.
    var isBulky: Bool { !id.isComplete || bytes.count > 32 * 1_024 }
}

/// The header of a broadcast record that carries a `ChunkRoute`. It is followed by `count` pairs of a hop count and a chunk.
struct RoutedHead: Hashable, Sendable {
    var route: ChunkRoute
    var ticket: Ticket?
    var count: Int

    private enum Flag {
        static let secondTree: UInt8 = 1
        static let assignmentShift: UInt8 = 1
        static let repair: UInt8 = 8
        static let ticket: UInt8 = 16
        static let spanEnds: UInt8 = 32
    }

    /// An upper bound on the header's size.
    static let bytes = 80

    init(route: ChunkRoute, ticket: Ticket?, count: Int) {
        self.route = route
        self.ticket = ticket
        self.count = count
    }

    init(from reader: inout ByteReader) throws(MalformedInput) {
        let flags = try reader.readByte()
        route = ChunkRoute(tree: flags & Flag.secondTree == 0 ? .first : .second, assignment: .none, isRepair: flags & Flag.repair != 0)
        switch flags >> Flag.assignmentShift & 3 {
        case 0: break
        case 1:
            var span = ChunkRoute.Span(start: try reader.readActor())
            if flags & Flag.spanEnds != 0 { span.end = try reader.readActor() }
            route.assignment = .span(span)
        case 2: route.assignment = .region(try reader.readUInt64())
        default: route.assignment = .world
        }
        if flags & Flag.ticket != 0 { ticket = Ticket(address: try reader.readAddress(), number: try reader.readVarint()) }
        count = try reader.readCount(limit: reader.remaining, of: "routed chunks")
    }

    func write(to writer: inout ByteWriter) {
        let flags = route.tree.rawValue | (route.isRepair ? Flag.repair : 0) | (ticket == nil ? 0 : Flag.ticket)
        switch route.assignment {
        case .none: writer.write(flags)
        case .span(let span):
            writer.write(flags | 1 << Flag.assignmentShift | (span.end == nil ? 0 : Flag.spanEnds))
            writer.write(span.start)
            if let end = span.end { writer.write(end) }
        case .region(let name):
            writer.write(flags | 2 << Flag.assignmentShift)
            writer.write(name)
        case .world: writer.write(flags | 3 << Flag.assignmentShift)
        }
        if let ticket {
            writer.write(ticket.address)
            writer.writeVarint(ticket.number)
        }
        writer.writeVarint(UInt64(count))
    }
}
