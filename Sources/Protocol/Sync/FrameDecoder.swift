/// Splits one direction of a sync session into frames, however the stream is fragmented.
///
/// The stream starts with an envelope. Each frame is a varint length, a kind and a body. A frame that exceeds the limit is rejected as soon
/// as its length is known, before its body is buffered.
struct FrameDecoder: Sendable {
    /// For a frame of at least this size, the whole buffer is reserved at once. That is safe, because the frame comes from a member and is
    /// within the limit.
    private static let longFrame = 256 << 10

    private let cluster: UInt16
    private let limit: Int
    private(set) var buffer: [UInt8] = []
    private var head = 0
    private var isPastEnvelope = false

    /// - Parameter limit: the maximum size of a frame, including its kind.
    init(cluster: UInt16, limit: Int) {
        self.cluster = cluster
        self.limit = limit
    }

    /// The number of bytes that are waiting for the rest of their frame.
    var buffered: Int { buffer.count - head }

    mutating func append(_ bytes: [UInt8]) {
        if head == buffer.count {
            buffer = bytes
            head = 0
        } else {
            // Consumed bytes are removed only once they are more than half of the buffer, so each byte moves a bounded number of times.
            if head > buffer.count / 2 {
                buffer.removeFirst(head)
                head = 0
            }
            buffer.append(contentsOf: bytes)
        }
    }

    /// The next complete frame, starting with its kind; nil if more bytes are needed. After an error the session cannot continue.
    mutating func next() throws(MalformedInput) -> ByteReader? {
        if !isPastEnvelope {
            guard buffered >= Envelope.overhead else { return nil }
            var reader = ByteReader(buffer[head..<(head + Envelope.overhead)])
            let envelope = try Envelope.read(from: &reader)
            guard envelope.cluster == cluster else {
                throw MalformedInput("a session of cluster \(envelope.cluster), this node is in cluster \(cluster)")
            }
            guard envelope.kind == MessageKind.sync.rawValue else { throw MalformedInput("a session of kind \(envelope.kind)") }
            head += Envelope.overhead
            isPastEnvelope = true
        }
        guard let (length, prefix) = try frameLength() else { return nil }
        guard buffered >= prefix + length else {
            if length >= Self.longFrame {
                // Growing the buffer gradually, or after the previous frame, would hold a long frame in memory twice. The extra capacity is
                // for the start of the next frame, which usually arrives with the last bytes.
                if head > 0 { buffer.removeFirst(head) }
                head = 0
                buffer.reserveCapacity(prefix + length + Self.longFrame)
            }
            return nil
        }
        let start = head + prefix
        head = start + length
        return ByteReader(buffer[start..<head])
    }

    /// The length of the next frame and the size of its length prefix; nil if the prefix is incomplete.
    private func frameLength() throws(MalformedInput) -> (length: Int, prefix: Int)? {
        var value: UInt64 = 0
        for offset in 0..<min(buffered, 10) {
            let byte = buffer[head + offset]
            value |= UInt64(byte & 0x7F) << UInt64(7 * offset)
            // A tenth byte could overflow, but no limit is large enough to need one.
            guard value <= UInt64(limit), offset < 9 else { throw MalformedInput("a frame of more than \(limit) bytes") }
            if byte & 0x80 == 0 {
                guard value > 0 else { throw MalformedInput("a frame without a kind") }
                return (Int(value), offset + 1)
            }
        }
        return nil
    }
}
