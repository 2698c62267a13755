/// Encodes the event log of one run of a node into a buffer, which its owner drains.
///
/// Each record is preceded by its length and a checksum, so a log that is truncated anywhere can be read up to its last complete record.
public struct EventLogWriter: Sendable {
    /// The size of a record's header: the length (4 bytes), a checksum of the length (2) and a checksum of the body (4), little endian.
    static let headBytes = 10

    private var writer: ByteWriter
    private let detail: EventLogHeader.EffectDetail
    private let limitBytes: Int
    private let recordBytes: Int
    /// The time of the previous record. Times are written as differences.
    private var last: Instant
    /// The number of records so far, and their total size.
    private var number: UInt64 = 0
    private var total = 0
    /// Why the log has ended; nil while it is open.
    public private(set) var end: EventLogRecord.End?

    /// Writes the magic bytes and the header, truncating a build name that is too long. Returns nil if the header does not fit.
    ///
    /// - Parameter limitBytes: the maximum size of the whole log.
    public init?(_ header: EventLogHeader, limitBytes: Int = .max) {
        self.init(header, limitBytes: limitBytes, recordBytes: EventLog.recordBytes)
    }

    init?(_ header: EventLogHeader, limitBytes: Int = .max, recordBytes: Int) {
        self.limitBytes = limitBytes
        self.recordBytes = recordBytes
        writer = ByteWriter(capacity: 4_096)
        detail = header.detail
        last = header.start
        writer.write(contentsOf: EventLog.magic)
        writer.write(EventLog.format)
        total = writer.count
        guard append(.header, { $0.write(header) }) == nil else { return nil }
    }

    /// The number of buffered bytes.
    public var count: Int { writer.count }

    /// Appends an event and its effects. If they do not fit, it ends the log with an end record and returns false.
    public mutating func append(_ event: Event, now: Instant, effects: [Effect]) -> Bool {
        guard end == nil else { return false }
        let (detail, last) = (detail, last)
        let obstacle = append(.step) { body in
            body.writeSignedVarint(now.nanoseconds &- last.nanoseconds)
            body.write(event)
            switch detail {
            case .whole: body.writeEffects(effects, now: now)
            case .digest:
                body.writeVarint(UInt64(effects.count))
                body.write(RecordedEffects.digest(of: effects, now: now))
            }
        }
        if let obstacle {
            finish(obstacle)
            return false
        }
        self.last = now
        return true
    }

    /// Appends the end record. Further calls do nothing.
    public mutating func finish(_ end: EventLogRecord.End) {
        guard self.end == nil else { return }
        _ = append(.end) { $0.write(end.rawValue) }
        self.end = end
    }

    /// Returns and clears the buffered bytes.
    public mutating func take() -> [UInt8] {
        let bytes = writer.bytes
        writer = ByteWriter(capacity: min(bytes.count, 1 << 20))
        return bytes
    }

    /// Appends a record, or returns the reason why it does not fit.
    private mutating func append(_ kind: EventLog.Kind, _ body: (inout ByteWriter) -> Void) -> EventLogRecord.End? {
        let start = writer.count
        writer.write(UInt64(0))
        writer.write(UInt16(0))
        writer.write(kind.rawValue)
        body(&writer)
        let length = writer.count - start - Self.headBytes
        // Always leave space for the end record.
        let reserve = kind == .end ? 0 : Self.headBytes + 2
        let isWithinLimit = total + Self.headBytes + length <= limitBytes - reserve
        guard length <= recordBytes, isWithinLimit else {
            writer.truncate(to: start)
            return isWithinLimit ? .recordTooLarge : .limitReached
        }
        total += Self.headBytes + length
        let check = EventLogCheck(number: number, length: length)
        let sum = writer.bytes.withUnsafeBytes { check.sum(of: UnsafeRawBufferPointer(rebasing: $0[(start + Self.headBytes)...])) }
        for index in 0..<4 { writer.replace(at: start + index, with: UInt8(truncatingIfNeeded: length >> (8 * index))) }
        for index in 0..<2 { writer.replace(at: start + 4 + index, with: UInt8(truncatingIfNeeded: check.ofLength >> (8 * index))) }
        for index in 0..<4 { writer.replace(at: start + 6 + index, with: UInt8(truncatingIfNeeded: sum >> (8 * index))) }
        number += 1
        return nil
    }
}

/// The checksums of an event log record. Both include the record's number, so they also detect a record in the wrong position.
///
/// The length has its own checksum; otherwise a flipped bit in it would look like a truncated log.
struct EventLogCheck {
    let number: UInt64
    let length: Int

    var ofLength: UInt16 { UInt16(truncatingIfNeeded: mixed(mixed(number) ^ UInt64(length))) }

    func sum(of body: UnsafeRawBufferPointer) -> UInt32 {
        var hasher = Fingerprint.Hasher(seed: number)
        hasher.combine(body)
        return UInt32(truncatingIfNeeded: hasher.finish().low)
    }
}
