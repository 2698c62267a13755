extension MemberFeatures {
    /// Reads and forwards trace contexts. A member advertises this only while it records traces.
    package static let traceContexts = MemberFeatures(rawValue: 1 << 29)
}

/// Adds trace contexts to a node's output, and removes them from its input (`Sources/Protocol/wire-format.md`, "Trace contexts").
///
/// The node knows neither of the two kinds, so it skips whatever has not been removed, as an older release does.
package struct TraceCarrier: Sendable {
    private static let recordKind: UInt8 = 17
    private static let frameKind: UInt8 = 16

    private let broadcastPrefix: [UInt8]
    private let syncEnvelope: [UInt8]

    package init(cluster: UInt16) {
        broadcastPrefix = Envelope(cluster: cluster, kind: .broadcast).wrap([Self.recordKind])
        syncEnvelope = Envelope(cluster: cluster, kind: .sync).writer().bytes
    }

    /// Calls `body` for each chunk that one of the node's broadcast messages carries or offers.
    package static func forEachChunk(in message: [UInt8], _ body: (ChunkID) -> Void) throws(MalformedInput) {
        var reader = ByteReader(message.dropFirst(Envelope.overhead))
        while !reader.isAtEnd {
            switch try BroadcastRecord.read(from: &reader) {
            case .payload(let chunk, _, _)?: body(chunk.id)
            case .offer(let offer)?: for item in offer.items { body(item.id) }
            case .routed(let head, var chunks)?:
                for _ in 0..<head.count {
                    _ = try chunks.readVarint()
                    body(try EncodedChunk(from: &chunks).id)
                }
            default: break
            }
        }
    }

    package func adding(_ content: [UInt8], toBroadcast message: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: message.count + content.count + 4)
        writer.write(contentsOf: broadcastPrefix)
        writer.writeBytes(content)
        writer.write(contentsOf: message.dropFirst(Envelope.overhead))
        return writer.bytes
    }

    /// Nil unless the message is a broadcast of this cluster that starts with trace contexts.
    package func split(broadcast message: [UInt8]) -> (content: ByteReader, original: [UInt8])? {
        guard message.starts(with: broadcastPrefix) else { return nil }
        var reader = ByteReader(message.dropFirst(broadcastPrefix.count))
        guard let content = try? reader.readRecord() else { return nil }
        return (content, Array(message.prefix(Envelope.overhead)) + reader.rest)
    }

    /// - Parameter bytes: the first that a client writes to a sync session.
    package func adding(_ content: [UInt8], toSession bytes: [UInt8]) -> [UInt8] {
        guard bytes.starts(with: syncEnvelope) else { return bytes }
        var writer = ByteWriter()
        writer.write(contentsOf: syncEnvelope)
        writer.writeBytes([Self.frameKind] + content)
        writer.write(contentsOf: bytes.dropFirst(Envelope.overhead))
        return writer.bytes
    }

    /// Nil unless the bytes contain a session's whole first frame, and that is a trace context.
    ///
    /// - Parameter start: how many of the bytes belong to the envelope.
    package func split(session bytes: [UInt8], at start: Int) -> (content: ByteReader, original: [UInt8])? {
        var reader = ByteReader(bytes.dropFirst(start))
        guard var frame = try? reader.readRecord(), (try? frame.readByte()) == Self.frameKind else { return nil }
        return (frame, Array(bytes.prefix(start)) + reader.rest)
    }
}
