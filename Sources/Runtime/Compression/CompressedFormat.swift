import PatinaProtocol

/// Encodes and decodes compressed messages and session streams. The wire format is in `Sources/Runtime/compression.md`.
struct CompressedFormat {
    /// Envelope kinds for compression. The driver consumes them, so the node never sees them.
    enum Kind: UInt8 {
        /// A broadcast message, or one direction of a session, as a sequence of pieces.
        case pieces = 16
        /// A broadcast message as a dictionary number and one block.
        case block = 17
        /// A `DictionaryMessage`.
        case word = 18
        /// A broadcast message as an uncompressed prefix, followed by `pieces` or a block.
        case headed = 19
        /// As `block`, with `PackedDigits`.
        case packedBlock = 20
    }

    enum Piece {
        case content([UInt8])
        /// In a session: the sender can read pieces that use this dictionary, until the session ends.
        case mention(Fingerprint)
    }

    private static let pieceHeaderBytes = 3
    /// A flag in a piece header: the block's content uses `PackedDigits`.
    private static let packedPiece = 1 << 23
    /// A flag in a piece header: the block uses the dictionary that the receiver mentioned.
    private static let dictionaryPiece = 1 << 22
    /// The complete header of a mention. No other piece has this value.
    private static let mentionHeader = dictionaryPiece | 16 << 1

    private let codec: BlockCodec
    /// An envelope without its kind.
    private let prefix: [UInt8]

    init(cluster: UInt16, level: Int) {
        codec = BlockCodec(level: level)
        prefix = Envelope(cluster: cluster, kind: .broadcast).writer().bytes.dropLast()
    }

    /// The kind of the envelope at the start of `bytes`; nil unless its wire version and cluster are ours.
    func kind(of bytes: [UInt8]) -> UInt8? { bytes.count >= Envelope.overhead && bytes.starts(with: prefix) ? bytes[prefix.count] : nil }

    /// Returns an envelope with capacity for `capacity` more bytes.
    func envelope(_ kind: UInt8, capacity: Int = 0) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Envelope.overhead + capacity) { buffer, filled in
            for place in prefix.indices { buffer[place] = prefix[place] }
            buffer[prefix.count] = kind
            filled = Envelope.overhead
        }
    }

    // MARK: Messages

    /// Returns the compressed broadcast message for a body; nil if it would not be smaller. A long body does not use the dictionary.
    ///
    /// - Parameter packing: the receiver supports packed digits.
    func compress(_ body: ArraySlice<UInt8>, with dictionary: CompressionDictionary?, packing: Bool) -> [UInt8]? {
        var result: [UInt8]
        if let dictionary, body.count <= CompressionLimits.pieceBytes {
            guard let block = codec.compress(body, with: dictionary, packing: packing) else { return nil }
            result = envelope((block.isPacked ? Kind.packedBlock : .block).rawValue, capacity: 4 + block.bytes.count)
            withUnsafeBytes(of: dictionary.number.littleEndian) { result += $0 }
            result += block.bytes
        } else {
            result = envelope(Kind.pieces.rawValue)
            writePieces(of: body, packing: packing, to: &result)
        }
        return result.count < Envelope.overhead + body.count ? result : nil
    }

    /// Prepends an uncompressed `head` of at most `CompressionLimits.headBytes` to a result of `compress`.
    func put(_ head: ArraySlice<UInt8>, before compressed: [UInt8]) -> [UInt8] {
        var result = envelope(Kind.headed.rawValue, capacity: head.count + compressed.count)
        // The head's length is a varint of one byte.
        result.append(UInt8(head.count))
        result += head
        result += compressed.dropFirst(prefix.count)
        return result
    }

    /// Returns the original broadcast message; nil if `dictionary` does not have the dictionary that it needs.
    ///
    /// - Throws: if the bytes are malformed, or expand to more than `limit`.
    func decompress(_ bytes: [UInt8], limit: Int, dictionary: (UInt32) -> CompressionDictionary?) throws(MalformedInput) -> [UInt8]? {
        var reader = ByteReader(bytes.dropFirst(prefix.count))
        var kind = try reader.readByte()
        var head: ArraySlice<UInt8> = []
        if kind == Kind.headed.rawValue { (head, kind) = (try reader.readBytes(), try reader.readByte()) }
        var result: [UInt8]
        switch Kind(rawValue: kind) {
        case .block, .packedBlock:
            guard let dictionary = dictionary(try reader.readUInt32()) else { return nil }
            let rest = try codec.decompress(reader.rest, with: dictionary, isPacked: kind == Kind.packedBlock.rawValue)
            guard Envelope.overhead + head.count + rest.count <= limit else { throw MalformedInput("more than \(limit) bytes") }
            result = envelope(MessageKind.broadcast.rawValue, capacity: head.count + rest.count)
            result += head
            result += rest
        case .pieces:
            result = envelope(MessageKind.broadcast.rawValue)
            result += head
            var rest = reader.rest
            while let next = try readPiece(from: &rest) {
                guard case .content(let piece) = next else { throw MalformedInput("a dictionary is mentioned outside a session") }
                guard result.count + piece.count <= limit else { throw MalformedInput("more than \(limit) bytes") }
                result += piece
            }
            guard rest.isEmpty else { throw MalformedInput("truncated: the last piece is incomplete") }
        case .word, .headed, nil: throw MalformedInput("unexpected kind \(kind) after an uncompressed prefix")
        }
        return result
    }

    // MARK: Pieces

    /// Compresses each piece independently, so that neither end keeps a zstd window per session.
    ///
    /// - Parameter dictionary: a dictionary that the receiver has mentioned.
    func writePieces(
        of bytes: ArraySlice<UInt8>, with dictionary: CompressionDictionary? = nil, packing: Bool, to result: inout [UInt8]
    ) {
        var rest = bytes
        var size = CompressionLimits.pieceBytes
        while !rest.isEmpty {
            let piece = rest.prefix(size)
            let block = piece.count < CompressionLimits.leastBytes ? nil : codec.compress(piece, with: dictionary, packing: packing)
            guard (block?.bytes.count ?? piece.count) <= CompressionLimits.sentPieceBytes else {
                size = CompressionLimits.sentPieceBytes
                continue
            }
            rest = rest.dropFirst(piece.count)
            if let block {
                let marks = (block.isPacked ? Self.packedPiece : 0) | (dictionary == nil ? 0 : Self.dictionaryPiece)
                Self.write(header: marks | block.bytes.count << 1 | 1, to: &result)
                result += block.bytes
            } else {
                Self.write(header: piece.count << 1, to: &result)
                result += piece
            }
        }
    }

    func writeMention(of dictionary: CompressionDictionary, to result: inout [UInt8]) {
        var writer = ByteWriter(capacity: 16)
        writer.write(dictionary.fingerprint)
        Self.write(header: Self.mentionHeader, to: &result)
        result += writer.bytes
    }

    private static func write(header: Int, to result: inout [UInt8]) {
        for place in 0..<pieceHeaderBytes { result.append(UInt8(truncatingIfNeeded: header >> (8 * place))) }
    }

    /// Removes and decodes the first piece; nil if it is still incomplete.
    ///
    /// - Parameter mentioned: the dictionary that this end has mentioned.
    func readPiece(from rest: inout ArraySlice<UInt8>, mentioned: CompressionDictionary? = nil) throws(MalformedInput) -> Piece? {
        guard rest.count >= Self.pieceHeaderBytes else { return nil }
        let header = rest.prefix(Self.pieceHeaderBytes).reversed().reduce(0) { $0 << 8 | Int($1) }
        let (isBlock, isMention) = (header & 1 != 0, header == Self.mentionHeader)
        let marks = isBlock || isMention ? header & (Self.packedPiece | Self.dictionaryPiece) : 0
        let count = (header - marks) >> 1
        guard (1...CompressionLimits.pieceBytes).contains(count) else { throw MalformedInput("a piece of \(count) bytes") }
        guard rest.count >= Self.pieceHeaderBytes + count else { return nil }
        let piece = rest.dropFirst(Self.pieceHeaderBytes).prefix(count)
        rest = rest.dropFirst(Self.pieceHeaderBytes + count)
        if isMention {
            var reader = ByteReader(piece)
            return .mention(try reader.readFingerprint())
        }
        guard isBlock else { return .content(Array(piece)) }
        let needsDictionary = marks & Self.dictionaryPiece != 0
        guard !needsDictionary || mentioned != nil else { throw MalformedInput("a piece needs a dictionary, but none was mentioned") }
        let content = try codec.decompress(piece, with: needsDictionary ? mentioned : nil, isPacked: marks & Self.packedPiece != 0)
        return .content(Array(content))
    }
}
