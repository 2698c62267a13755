/// A broadcast record that stands for the chunks of a large transaction. The receiver pulls those that it lacks.
struct ChunkOffer: Hashable, Sendable {
    /// How the chunks would have been pushed, which tells the receiver where to forward them.
    enum Delivery: Hashable, Sendable {
        case eager
        case grafted
        case routed(ChunkRoute)
    }

    struct Item: Hashable, Sendable {
        var id: ChunkID
        var hops: UInt64
        /// The length of the chunk's encoding.
        var size: Int
    }

    /// The maximum number of chunks in an offer.
    static let limit = 256

    var sender: Address
    var delivery: Delivery
    var items: [Item]
}

/// A range of the encoding of an offered chunk.
struct ChunkRange: Hashable, Sendable {
    /// The maximum total length of the ranges that one message may request.
    static let lengthLimit = 60 << 10

    var id: ChunkID
    var offset: Int
    var length: Int
}

extension ChunkOffer {
    init(from reader: inout ByteReader) throws(MalformedInput) {
        sender = try reader.readAddress()
        switch BroadcastRecord.Kind(rawValue: try reader.readByte()) {
        case .eager: delivery = .eager
        case .grafted: delivery = .grafted
        case .routed: delivery = .routed(try RoutedHead(from: &reader).route)
        default: throw MalformedInput("an offer stands for a record that carries no chunks")
        }
        items = []
        for _ in 0..<(try reader.readCount(limit: Self.limit, of: "offered chunks")) {
            let id = try reader.readChunkID()
            items.append(Item(id: id, hops: try reader.readVarint(), size: try reader.readChunkPosition()))
        }
    }
}

extension ByteReader {
    mutating func readChunkID() throws(MalformedInput) -> ChunkID {
        let actor = try readActor()
        return try readPiece(of: actor)
    }

    /// Reads a size of a chunk or an offset in one. The limit keeps sums from overflowing.
    mutating func readChunkPosition() throws(MalformedInput) -> Int { try readCount(limit: Int(Int32.max), of: "bytes in a chunk") }
}

extension ByteWriter {
    mutating func write(offer: ChunkOffer) {
        write(BroadcastRecord.Kind.offer.rawValue)
        writeRecord { record in
            record.write(offer.sender)
            switch offer.delivery {
            case .eager: record.write(BroadcastRecord.Kind.eager.rawValue)
            case .grafted: record.write(BroadcastRecord.Kind.grafted.rawValue)
            case .routed(let route):
                record.write(BroadcastRecord.Kind.routed.rawValue)
                RoutedHead(route: route, ticket: nil, count: 0).write(to: &record)
            }
            record.writeVarint(UInt64(offer.items.count))
            for item in offer.items {
                record.write(chunkID: item.id)
                record.writeVarint(item.hops)
                record.writeVarint(UInt64(item.size))
            }
        }
    }

    mutating func write(pull range: ChunkRange, by receiver: Address) {
        write(BroadcastRecord.Kind.pull.rawValue)
        writeRecord { record in
            record.write(receiver)
            record.write(chunkID: range.id)
            record.writeVarint(UInt64(range.offset))
            record.writeVarint(UInt64(range.length))
        }
    }

    /// - Parameter bytes: empty if this node no longer has the chunk.
    mutating func write(range: ChunkRange, bytes: ArraySlice<UInt8>) {
        write(BroadcastRecord.Kind.range.rawValue)
        writeRecord { record in
            record.write(chunkID: range.id)
            record.writeVarint(UInt64(range.offset))
            record.writeBytes(bytes)
        }
    }

    private mutating func write(chunkID id: ChunkID) {
        write(id.actor)
        writePiece(id)
    }
}
