import PatinaProtocol

/// Converts this build's messages to what a newer release might send: extra fields at the end of every record, and records, items and
/// frames of unknown kinds.
///
/// It is written from `Sources/Protocol/wire-format.md` and does not use the real decoder. Bytes that do not match the documented format
/// are returned unchanged.
struct LaterWire {
    /// Kinds that no current release knows.
    static let messageKind: UInt8 = 9
    private static let recordKind: UInt8 = 99
    private static let frameKind: UInt8 = 99
    private static let itemKind: UInt8 = 9
    private static let memberState: UInt8 = 9
    /// The bytes appended after the known fields.
    private static let field: [UInt8] = [0xEE, 0x01, 0x7F]
    /// An unknown field for a chunk's rows: a field number and its content.
    private static let rowField: [UInt8] = [0xC8, 0x01, 0x02, 0xEE, 0xEE]

    /// The maximum size of a datagram.
    let datagramBytes: Int
    /// The maximum size of a message or frame.
    let messageBytes: Int

    // MARK: Datagrams and messages

    /// Converts an envelope and its body.
    func grown(_ bytes: [UInt8], isDatagram: Bool) -> [UInt8] {
        let limit = isDatagram ? datagramBytes : messageBytes
        guard bytes.count > Envelope.overhead else { return bytes }
        var reader = ByteReader(bytes[Envelope.overhead...])
        var writer = ByteWriter(capacity: bytes.count + 64)
        writer.write(contentsOf: bytes.prefix(Envelope.overhead))
        do throws(MalformedInput) {
            switch MessageKind(rawValue: bytes[3]) {
            case .membership: try membership(&reader, &writer, limit: limit)
            case .broadcast: try broadcast(&reader, &writer, limit: limit)
            case .sync, nil: return bytes
            }
        } catch {
            return bytes
        }
        return writer.bytes.count <= limit ? writer.bytes : bytes
    }

    /// A message or datagram of an unknown kind, with the cluster ID of the given one.
    static func unknownMessage(like bytes: [UInt8]) -> [UInt8] { Array(bytes.prefix(3)) + [messageKind, 1, 2, 3] }

    private func membership(_ reader: inout ByteReader, _ writer: inout ByteWriter, limit: Int) throws(MalformedInput) {
        writer.write(try reader.readByte())
        let head = try reader.readBytes()
        // A new field must follow all existing ones, so absent attributes and an absent cluster identity are written as empty fields.
        var optional = ByteReader(head.dropFirst(try MembershipLayout.headBytes(head)))
        var absent: [UInt8] = []
        for _ in 0..<2 { if optional.isAtEnd { absent.append(0) } else { _ = try optional.readBytes() } }
        writer.writeBytes(head + absent + Self.field)
        writer.writeBytes(try reader.readBytes() + Self.field)
        writer.writeBytes([Self.itemKind] + Self.field)
        // A claim with an unknown state, too short to parse as anything else.
        writer.writeBytes([1, Self.memberState])
        while !reader.isAtEnd {
            let item = try reader.readBytes()
            let fits = writer.bytes.count + item.count + reader.remaining + Self.field.count + 5 <= limit
            let attributes: [UInt8] = try MembershipLayout.claimBytes(item) == item.count ? [0] : []
            writer.writeBytes(fits ? Array(item) + attributes + Self.field : Array(item))
        }
    }

    private func broadcast(_ reader: inout ByteReader, _ writer: inout ByteWriter, limit: Int) throws(MalformedInput) {
        while !reader.isAtEnd {
            let kind = try reader.readByte()
            let record = try reader.readBytes()
            writer.write(Self.recordKind)
            writer.writeBytes(Self.field)
            writer.write(kind)
            writer.writeBytes(try kind <= 2 ? payload(record) + Self.field : record + Self.field)
        }
    }

    /// A hop count and a chunk. The header is extended only on the first hop, because relayed chunks are forwarded unchanged.
    private func payload(_ record: ArraySlice<UInt8>) throws(MalformedInput) -> ArraySlice<UInt8> {
        var reader = ByteReader(record)
        let hops = try reader.readVarint()
        guard hops == 1 else { return record }
        var writer = ByteWriter()
        writer.writeVarint(hops)
        writer.writeBytes(try reader.readBytes() + Self.field)
        writer.write(contentsOf: reader.rest)
        return writer.bytes[...]
    }

    // MARK: Sessions

    /// Converts one write to a session: an optional envelope, then whole frames.
    func grownSession(_ bytes: [UInt8]) -> [UInt8] {
        let start = Self.startsWithEnvelope(bytes) ? Envelope.overhead : 0
        var reader = ByteReader(bytes[start...])
        var writer = ByteWriter(capacity: bytes.count + 64)
        writer.write(contentsOf: bytes.prefix(start))
        do throws(MalformedInput) {
            while !reader.isAtEnd {
                let frame = try reader.readBytes()
                guard let kind = frame.first else { return bytes }
                writer.writeBytes([Self.frameKind] + Self.field)
                let body = frame.dropFirst()
                var grown = [kind]
                switch kind {
                case 4: grown += try state(body)
                case 6: grown += try chunk(body)
                default: grown += body
                }
                grown += Self.field
                writer.writeBytes(grown.count <= messageBytes ? grown : Array(frame))
            }
        } catch {
            return bytes
        }
        return writer.bytes
    }

    /// True at the start of a session's direction. This is unambiguous because a one-byte frame of kind 1 is invalid.
    static func startsWithEnvelope(_ bytes: [UInt8]) -> Bool {
        bytes.count >= Envelope.overhead && bytes[0] == Envelope.wireVersion && bytes[1] == 1 && bytes[2] == 0
            && bytes[3] == MessageKind.sync.rawValue
    }

    private func state(_ body: ArraySlice<UInt8>) throws(MalformedInput) -> [UInt8] {
        var reader = ByteReader(body)
        var writer = ByteWriter()
        writer.write(contentsOf: try reader.read(count: 17))
        let actors = try reader.readVarint()
        writer.writeVarint(actors)
        for _ in 0..<min(actors, UInt64(reader.remaining)) {
            writer.write(contentsOf: try reader.read(count: 16))
            writer.writeBytes(try reader.readBytes() + Self.field)
        }
        writer.write(contentsOf: reader.rest)
        return writer.bytes
    }

    private func chunk(_ body: ArraySlice<UInt8>) throws(MalformedInput) -> [UInt8] {
        var reader = ByteReader(body)
        var writer = ByteWriter()
        writer.writeBytes(try reader.readBytes() + Self.field)
        writer.write(contentsOf: reader.rest)
        return writer.bytes
    }

    // MARK: Rows

    /// Appends an unknown field to a chunk's rows. One without a body only names a version, and has no rows.
    static func grown(_ chunk: Chunk) -> Chunk {
        chunk.body.isEmpty ? chunk : chunk.with(body: chunk.body + rowField)
    }

    /// Grows the chunks that a store read for a peer.
    static func grown(input: NodeInput) -> NodeInput {
        guard case .storeReplied(let token, .read(let chunks, let empties, let remaining)) = input else { return input }
        return .storeReplied(token, .read(chunks: chunks.map { grown($0) }, empties: empties, remaining: remaining))
    }
}
