/// The wire encoding of chunks and chunk IDs (`Sources/Protocol/wire-format.md`, "Chunks").
extension ByteWriter {
    /// Writes a chunk ID without its actor: the version, the first sequence number, how many follow it in the chunk, and how many follow
    /// the chunk in the version.
    package mutating func writePiece(_ id: ChunkID) {
        writeVarint(id.version)
        writeVarint(id.sequences.lowerBound)
        writeVarint(id.sequences.upperBound - id.sequences.lowerBound)
        writeVarint(id.lastSequence - id.sequences.upperBound)
    }

    /// Writes the header record, then the length-prefixed body.
    package mutating func write(_ chunk: Chunk) {
        writeRecord { header in
            header.write(chunk.id.actor)
            header.writePiece(chunk.id)
            header.write(chunk.timestamp.ntp64)
            guard chunk.ties != .none else { return }
            header.write(chunk.ties.rawValue)
            if chunk.lacksInserts { header.write(UInt8(1)) }
        }
        writeBytes(chunk.body)
    }
}

extension ByteReader {
    package mutating func readPiece(of actor: ActorID) throws(MalformedInput) -> ChunkID {
        let version = try readVarint()
        let first = try readVarint()
        let (last, overflow) = first.addingReportingOverflow(try readVarint())
        let (end, carry) = last.addingReportingOverflow(try readVarint())
        guard version > 0 else { throw MalformedInput("a chunk of version 0: versions count from 1") }
        guard !overflow, !carry, let id = ChunkID(actor: actor, version: version, sequences: first...last, lastSequence: end) else {
            throw MalformedInput("a chunk's sequence numbers exceed 64 bits")
        }
        return id
    }

    package mutating func readChunk() throws(MalformedInput) -> Chunk { try EncodedChunk(from: &self).chunk }
}

/// A chunk in its received encoding. It is forwarded byte for byte, so that fields of newer releases reach the nodes that understand them.
///
/// It holds slices of the received message. Nothing is copied until `chunk` is read.
package struct EncodedChunk: Hashable, Sendable {
    package let id: ChunkID
    package let timestamp: HybridTimestamp
    /// The whole encoding.
    package let bytes: ArraySlice<UInt8>
    private let body: ArraySlice<UInt8>
    private let ties: ChunkTies
    private let lacksInserts: Bool

    package init(from reader: inout ByteReader) throws(MalformedInput) {
        let start = reader.rest
        var header = try reader.readRecord()
        let actor = try header.readActor()
        id = try header.readPiece(of: actor)
        timestamp = HybridTimestamp(ntp64: try header.readUInt64())
        ties = header.isAtEnd ? .none : ChunkTies(rawValue: try header.readByte()) ?? .none
        lacksInserts = ties == .none || header.isAtEnd ? false : try header.readByte() == 1
        body = try reader.readBytes()
        bytes = start.prefix(start.count - reader.remaining)
    }

    package init(_ chunk: Chunk) {
        var writer = ByteWriter(capacity: chunk.body.count + 48)
        writer.write(chunk)
        id = chunk.id
        timestamp = chunk.timestamp
        (ties, lacksInserts) = (chunk.ties, chunk.lacksInserts)
        bytes = writer.bytes[...]
        body = bytes.suffix(chunk.body.count)
    }

    /// The decoded chunk, with a copy of the body.
    package var chunk: Chunk {
        var chunk = Chunk(id: id, timestamp: timestamp, body: Array(body), ties: ties)
        chunk.lacksInserts = lacksInserts
        return chunk
    }
}
