/// The four-byte header of everything that crosses the network: wire version, cluster ID and message kind.
///
/// A datagram or message has one envelope and one body. A session has one envelope at the start of each direction, followed by frames.
/// `Sources/Protocol/wire-format.md` has the rules. `Membership` never sees an envelope; the node strips it.
public struct Envelope: Hashable, Sendable {
    /// The only wire version that this build writes and reads. It changes when a reader of the old format could
    /// misread the new one; new fields and kinds do not change it.
    public static let wireVersion: UInt8 = 1
    /// The size of an envelope: version, cluster (little endian) and kind.
    public static let overhead = 4

    public var cluster: UInt16
    /// The kind as received. `MessageKind(rawValue:)` is nil for kinds of newer releases, which are counted and skipped.
    public var kind: UInt8

    public init(cluster: UInt16, kind: MessageKind) {
        self.cluster = cluster
        self.kind = kind.rawValue
    }

    private init(cluster: UInt16, rawKind: UInt8) {
        self.cluster = cluster
        kind = rawKind
    }

    /// Returns a writer that already holds the envelope, so that the body is appended without a copy.
    public func writer(capacity: Int = 0) -> ByteWriter {
        var writer = ByteWriter(capacity: Envelope.overhead + capacity)
        writer.write(Envelope.wireVersion)
        writer.write(cluster)
        writer.write(kind)
        return writer
    }

    /// The envelope, then `body`.
    public func wrap(_ body: some Collection<UInt8>) -> [UInt8] {
        var writer = writer(capacity: body.count)
        writer.write(contentsOf: body)
        return writer.bytes
    }

    /// True if an outgoing message belongs to the broadcast protocol.
    package static func isBroadcast(_ message: [UInt8]) -> Bool {
        message.count >= overhead && message[overhead - 1] == MessageKind.broadcast.rawValue
    }

    /// Reads an envelope and leaves `reader` at the body. Throws if the input is truncated or has another wire version.
    public static func read(from reader: inout ByteReader) throws(MalformedInput) -> Envelope {
        let version = try reader.readByte()
        guard version == wireVersion else {
            throw MalformedInput("unsupported wire version \(version): this build supports only version \(wireVersion)")
        }
        let cluster = try reader.readUInt16()
        return Envelope(cluster: cluster, rawKind: try reader.readByte())
    }
}

/// The state machine that the body after an envelope is for.
public enum MessageKind: UInt8, Hashable, Sendable, CaseIterable {
    case membership = 1
    case broadcast = 2
    case sync = 3
}
