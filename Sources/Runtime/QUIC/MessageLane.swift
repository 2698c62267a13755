import PatinaProtocol

/// Tracks the unacknowledged messages on a lane, by the stream offset at which each ends. A lane is a unidirectional stream that carries
/// many messages.
///
/// A lane lives as long as its connection. One stream per message would be simpler, but ngtcp2 0.12.1 never closes a unidirectional stream
/// at its receiver, where it waits for an acknowledgement that cannot come. Each stream would permanently cost memory and stream credit.
struct MessageLane {
    /// The size of each message's little-endian length prefix.
    static let headerBytes = 4

    private var ends = Queue<UInt64>()

    /// The number of unacknowledged messages.
    var count: Int { ends.count }

    mutating func append(endingAt end: UInt64) { ends.append(end) }

    /// Records that the peer has everything before `offset`. Returns the number of newly acknowledged messages.
    mutating func acknowledge(to offset: UInt64) -> Int {
        var done = 0
        while let end = ends.first, end <= offset {
            ends.popFirst()
            done += 1
        }
        return done
    }
}

/// Splits the bytes of a peer's lane into messages.
///
/// A message over the size limit is skipped without being buffered, and the lane remains usable.
struct MessageReader {
    enum Message: Equatable {
        case whole([UInt8])
        /// The message exceeds the size limit.
        case refused(length: Int)
    }

    private enum State {
        case header(value: UInt32, bytes: Int)
        case body(length: Int)
        case skipping(left: Int)
    }

    private var state = State.header(value: 0, bytes: 0)
    private var body: [UInt8] = []

    /// The full length of the message being assembled, which is the memory that it will take.
    var assembledBytes: Int { if case .body(let length) = state { length } else { 0 } }

    /// Consumes the next bytes of the stream.
    /// - Parameters:
    ///   - limit: the maximum message size.
    ///   - deliver: called for each message that these bytes complete, or whose length they show to exceed the limit.
    mutating func read(_ bytes: Slice<UnsafeBufferPointer<UInt8>>, limit: Int, _ deliver: (Message) -> Void) {
        var rest = bytes
        while true {
            switch state {
            case .header(let value, MessageLane.headerBytes):
                let length = Int(value)
                if length > limit {
                    state = .skipping(left: length)
                    deliver(.refused(length: length))
                } else {
                    state = .body(length: length)
                    // Growing the array would briefly double its memory. Untouched capacity is not resident.
                    body.reserveCapacity(length)
                }
            case .header(let value, let count):
                guard let byte = rest.popFirst() else { return }
                state = .header(value: value | UInt32(byte) << (8 * UInt32(count)), bytes: count + 1)
            case .body(let length):
                let piece = rest.prefix(length - body.count)
                rest = rest.dropFirst(piece.count)
                body.append(contentsOf: piece)
                guard body.count == length else { return }
                state = .header(value: 0, bytes: 0)
                var whole: [UInt8] = []
                swap(&whole, &body)
                deliver(.whole(whole))
            case .skipping(let left):
                let skipped = min(left, rest.count)
                rest = rest.dropFirst(skipped)
                state = skipped == left ? .header(value: 0, bytes: 0) : .skipping(left: left - skipped)
                if skipped < left { return }
            }
        }
    }
}
