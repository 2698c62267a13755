/// One record of a broadcast message (`Sources/Protocol/wire-format.md`, "Broadcast").
enum BroadcastRecord {
    enum Kind: UInt8 {
        /// A chunk pushed down the eager tree, or flooded.
        case eager = 1
        /// A chunk in response to a graft.
        case grafted = 2
        /// The IDs of chunks that the sender has.
        case announcement = 3
        /// The IDs of chunks that the sender requests.
        case graft = 4
        /// Asks the receiver to confirm that it has stored these versions.
        case question = 5
        /// Confirms that a member has stored these versions.
        case confirmation = 6
        /// Asks the receiver to forward a question to a member that does not respond to the sender.
        case indirectQuestion = 7
        /// Chunks in a regional tree, with the receiver's assignment.
        case routed = 8
        /// Acknowledges the routed record with this ticket.
        case acknowledgement = 9
        /// Asks the receiver to announce chunks from now on instead of pushing them.
        case prune = 10
        /// Stands for a record with the chunks of a large transaction.
        case offer = 11
        /// Requests a range of an offered chunk.
        case pull = 12
        /// The response to a pull.
        case range = 13
        /// Tests a detour to a region.
        case detourProbe = 14
        /// Asks the receiver which versions it has applied.
        case positionQuestion = 15
        /// The answer to that question.
        case position = 16
        // `TraceCarrier` uses 17.
    }

    case payload(EncodedChunk, hops: UInt64, isGraft: Bool)
    case announcement(ChunkList)
    case graft(ChunkList)
    case question(VersionList)
    case confirmation(VersionList, by: ActorID)
    case indirectQuestion(VersionList, to: ActorID)
    /// The reader is positioned at the first chunk.
    case routed(RoutedHead, chunks: ByteReader)
    case acknowledgement(ticket: UInt64, from: ActorID)
    case prune(Address)
    case offer(ChunkOffer)
    case pull(ChunkRange, by: Address)
    case range(of: ChunkID, offset: Int, ArraySlice<UInt8>)
    case detourProbe(DetourProbe)
    case positionQuestion(from: ActorID, number: UInt64)
    case position(PositionAnswer)

    /// Reads the next record. Returns nil for a kind from a newer release, which is skipped.
    static func read(from reader: inout ByteReader) throws(MalformedInput) -> BroadcastRecord? {
        let kind = Kind(rawValue: try reader.readByte())
        var record = try reader.readRecord()
        switch kind {
        case .eager, .grafted:
            let hops = try record.readVarint()
            return .payload(try EncodedChunk(from: &record), hops: hops, isGraft: kind == .grafted)
        case .announcement: return .announcement(try ChunkList(from: &record))
        case .graft: return .graft(try ChunkList(from: &record))
        case .question: return .question(try VersionList(from: &record))
        case .confirmation:
            let holder = try record.readActor()
            return .confirmation(try VersionList(from: &record), by: holder)
        case .indirectQuestion:
            let asked = try record.readActor()
            return .indirectQuestion(try VersionList(from: &record), to: asked)
        case .routed:
            let head = try RoutedHead(from: &record)
            return .routed(head, chunks: record)
        case .acknowledgement:
            let sender = try record.readActor()
            return .acknowledgement(ticket: try record.readVarint(), from: sender)
        case .prune: return .prune(try record.readAddress())
        case .offer: return .offer(try ChunkOffer(from: &record))
        case .pull:
            let (receiver, id) = (try record.readAddress(), try record.readChunkID())
            return .pull(ChunkRange(id: id, offset: try record.readChunkPosition(), length: try record.readChunkPosition()), by: receiver)
        case .range: return .range(of: try record.readChunkID(), offset: try record.readChunkPosition(), try record.readBytes())
        case .detourProbe: return .detourProbe(try DetourProbe(from: &record))
        case .positionQuestion: return .positionQuestion(from: try record.readActor(), number: try record.readVarint())
        case .position:
            let (member, number) = (try record.readActor(), try record.readVarint())
            let versions = try record.readVersionSets(limit: PositionAnswer.rangeLimit)
            let flags = record.isAtEnd ? 0 : try record.readByte()
            return .position(PositionAnswer(member: member, number: number, versions: versions, isLeaving: flags & 1 != 0))
        case nil: return nil
        }
    }
}

/// The content of an announcement or a graft: chunk IDs of one actor, and the address to reply to.
struct ChunkList: Hashable, Sendable {
    /// Longer lists are rejected, whatever this node's own limit for sending is.
    static let readLimit = 65_536

    var sender: Address
    /// All IDs have the same actor.
    var ids: ArraySlice<ChunkID>

    init(sender: Address, ids: ArraySlice<ChunkID>) {
        self.sender = sender
        self.ids = ids
    }

    init(from reader: inout ByteReader) throws(MalformedInput) {
        sender = try reader.readAddress()
        let actor = try reader.readActor()
        let count = try reader.readCount(limit: Self.readLimit, of: "chunks in a list")
        // An ID takes at least four bytes. Check the count before allocating memory for it.
        guard count <= reader.remaining / 4 else {
            throw MalformedInput("truncated: a list of \(count) chunks in \(reader.remaining) bytes")
        }
        var names: [ChunkID] = []
        names.reserveCapacity(count)
        for _ in 0..<count { names.append(try reader.readPiece(of: actor)) }
        ids = names[...]
    }
}

/// The content of a confirmation question or response: versions of one actor, and the address of the node that asks.
struct VersionList: Hashable, Sendable {
    /// Longer lists are rejected.
    static let readLimit = 1_024

    var address: Address
    var actor: ActorID
    var versions: [UInt64]

    init(address: Address, actor: ActorID, versions: [UInt64]) {
        self.address = address
        self.actor = actor
        self.versions = versions
    }

    init(from reader: inout ByteReader) throws(MalformedInput) {
        address = try reader.readAddress()
        actor = try reader.readActor()
        versions = []
        for _ in 0..<(try reader.readCount(limit: Self.readLimit, of: "versions in a list")) { versions.append(try reader.readVarint()) }
    }
}

/// All versions that a member has applied.
struct PositionAnswer: Hashable, Sendable {
    /// An answer with more ranges is neither sent nor accepted.
    static let rangeLimit = 262_144

    var member: ActorID
    /// The number of the question.
    var number: UInt64
    var versions: VersionSets
    /// The member has been told to stop, so it may take these versions with it.
    var isLeaving = false
}

extension ByteWriter {
    mutating func write(positionQuestion number: UInt64, from asker: ActorID) {
        write(BroadcastRecord.Kind.positionQuestion.rawValue)
        writeRecord { record in
            record.write(asker)
            record.writeVarint(number)
        }
    }

    mutating func write(_ answer: PositionAnswer) {
        write(BroadcastRecord.Kind.position.rawValue)
        writeRecord { record in
            record.write(answer.member)
            record.writeVarint(answer.number)
            record.write(answer.versions)
            if answer.isLeaving { record.write(1 as UInt8) }
        }
    }

    /// - Parameter member: the member that has the versions, or that is to be asked about them.
    mutating func write(_ kind: BroadcastRecord.Kind, by member: ActorID? = nil, _ list: VersionList) {
        write(kind.rawValue)
        writeRecord { record in
            if let member { record.write(member) }
            record.write(list.address)
            record.write(list.actor)
            record.writeVarint(UInt64(list.versions.count))
            for version in list.versions { record.writeVarint(version) }
        }
    }

    mutating func write(_ kind: BroadcastRecord.Kind, _ list: ChunkList) {
        guard let actor = list.ids.first?.actor else { preconditionFailure("a list of chunk IDs must not be empty") }
        write(kind.rawValue)
        writeRecord { record in
            record.write(list.sender)
            record.write(actor)
            record.writeVarint(UInt64(list.ids.count))
            for id in list.ids { record.writePiece(id) }
        }
    }

    /// `chunks` holds `head.count` pairs of a hop count and an encoded chunk.
    mutating func write(_ head: RoutedHead, chunks: [UInt8]) {
        write(BroadcastRecord.Kind.routed.rawValue)
        writeRecord { record in
            head.write(to: &record)
            record.write(contentsOf: chunks)
        }
    }

    mutating func write(acknowledgement ticket: UInt64, from sender: ActorID) {
        write(BroadcastRecord.Kind.acknowledgement.rawValue)
        writeRecord { record in
            record.write(sender)
            record.writeVarint(ticket)
        }
    }

    mutating func write(pruneFrom sender: Address) {
        write(BroadcastRecord.Kind.prune.rawValue)
        writeRecord { $0.write(sender) }
    }

    /// `chunk` is an encoded chunk.
    mutating func write(_ kind: BroadcastRecord.Kind, hops: UInt64, chunk: ArraySlice<UInt8>) {
        write(kind.rawValue)
        writeVarint(UInt64(varintLength(hops) + chunk.count))
        writeVarint(hops)
        write(contentsOf: chunk)
    }
}

/// The number of bytes that `writeVarint` appends for a value.
func varintLength(_ value: UInt64) -> Int { max(1, (64 - value.leadingZeroBitCount + 6) / 7) }
