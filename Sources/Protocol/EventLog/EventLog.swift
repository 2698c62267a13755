/// Constants of the event log format, which records everything that goes into and comes out of a node (`Sources/Protocol/event-log.md`).
///
/// A node is a deterministic function of its initial state and its events, so replaying a log through the same `Node` produces the same
/// effects. The engine writes one log per run of a node with `EventLogWriter`, and `EventLogReader` reads it.
public enum EventLog {
    /// Increased when the layout changes, which includes adding or removing a field of `NodeConfiguration`, and when the same events are
    /// meant to have different effects. A reader rejects logs of any other format.
    public static let format: UInt8 = 23
    /// The first bytes of a log; the format follows.
    public static let magic: [UInt8] = Array("PatinaEv".utf8)
    /// The maximum size of one record. Recording stops at an event that exceeds it together with its effects.
    public static let recordBytes = 512 * 1_024 * 1_024
    /// The maximum size of the name of the build that wrote a log.
    public static let buildBytes = 256

    /// The file name of the log for the `number`-th start of a node in a directory of recordings.
    public static func fileName(_ number: Int) -> String {
        let digits = String(number)
        return filePrefix + String(repeating: "0", count: max(0, 6 - digits.count)) + digits + fileSuffix
    }

    /// The inverse of `fileName(_:)`; nil for other names.
    public static func number(ofFile name: String) -> Int? {
        guard name.hasPrefix(filePrefix), name.hasSuffix(fileSuffix),
            let number = Int(name.dropFirst(filePrefix.count).dropLast(fileSuffix.count)), number > 0, fileName(number) == name
        else { return nil }
        return number
    }

    private static let filePrefix = "events-"
    private static let fileSuffix = ".log"

    /// The kind of a record, in its first byte.
    enum Kind: UInt8 {
        case header = 1
        case step = 2
        case end = 3
    }
}

/// The first record of an event log: the initial state of its node.
public struct EventLogHeader: Hashable, Sendable {
    /// The build that wrote the log, for display. Another build may produce different effects.
    public var build: String
    /// The wall clock time at the start of the recording, in nanoseconds since 1970, for aligning the log with others.
    public var wall: Int64
    /// The monotonic clock at the same moment. An event's wall clock time is `wall` plus the time from `start` to the event.
    public var start: Instant
    public var detail: EffectDetail
    public var configuration: NodeConfiguration
    /// The store's ledger when it was opened.
    public var ledger: VersionLedger
    /// The members that were persisted.
    public var members: [MemberRecord]
    /// The argument of `Node.recall(absentVersions:)`.
    public var absentVersions: [UInt8] = []

    public init(
        build: String, wall: Int64, start: Instant, detail: EffectDetail, configuration: NodeConfiguration, ledger: VersionLedger,
        members: [MemberRecord]
    ) {
        self.build = build
        self.wall = wall
        self.start = start
        self.detail = detail
        self.configuration = configuration
        self.ledger = ledger
        self.members = members
    }

    /// How much of the effects a log holds.
    public enum EffectDetail: UInt8, Hashable, Sendable, CaseIterable {
        /// All of them, so that a difference can be shown side by side.
        case whole = 1
        /// Only their count and digest, which is enough to find the event at which a replay diverges.
        case digest = 2
    }
}

/// The effects of one event as recorded in a log: in full, or as a digest.
public enum RecordedEffects: Hashable, Sendable {
    case whole([Effect])
    case digest(Fingerprint, count: Int)

    /// True if these are the effects that were recorded.
    ///
    /// - Parameter now: the time of their event.
    public func matches(_ effects: [Effect], now: Instant) -> Bool {
        switch self {
        case .whole(let recorded): recorded == effects
        case .digest(let digest, let count): count == effects.count && digest == Self.digest(of: effects, now: now)
        }
    }

    public var count: Int {
        switch self {
        case .whole(let effects): effects.count
        case .digest(_, let count): count
        }
    }

    /// The digest that a log with `EffectDetail.digest` records for these effects.
    public static func digest(of effects: [Effect], now: Instant) -> Fingerprint {
        var writer = ByteWriter()
        writer.writeEffects(effects, now: now)
        var hasher = Fingerprint.Hasher()
        hasher.combine(writer.bytes)
        return hasher.finish()
    }
}

/// One record of an event log.
public enum EventLogRecord: Hashable, Sendable {
    /// The first record. There is only one header.
    case header(EventLogHeader)
    case step(Step)
    /// The last record, unless the process was killed.
    case end(End)

    /// One event and its effects.
    public struct Step: Hashable, Sendable {
        /// The time that was passed to the node with the event.
        public var now: Instant
        public var event: Event
        public var effects: RecordedEffects

        public init(now: Instant, event: Event, effects: RecordedEffects) {
            self.now = now
            self.event = event
            self.effects = effects
        }
    }

    /// Why a recording ended.
    public enum End: UInt8, Hashable, Sendable, CaseIterable {
        /// The node was shut down.
        case shutdown = 1
        /// The log reached its size limit.
        case limitReached = 2
        /// The disk did not keep up with the node.
        case diskTooSlow = 3
        /// An event and its effects were larger than `EventLog.recordBytes`.
        case recordTooLarge = 4

        /// The reason in words, to follow "the recording ends because".
        public var words: String {
            switch self {
            case .shutdown: "the node was shut down"
            case .limitReached: "the log reached its limit"
            case .diskTooSlow: "the disk did not keep up"
            case .recordTooLarge: "one event and its effects were larger than \(EventLog.recordBytes) bytes"
            }
        }
    }
}

/// Why an event log cannot be read, or cannot be read any further.
public enum EventLogError: Error, Hashable, Sendable, CustomStringConvertible {
    case notALog
    /// The log has another format version.
    case otherFormat(UInt8)
    /// The log is corrupted at this byte offset.
    case damaged(at: Int, reason: String)

    public var description: String {
        switch self {
        case .notALog: "it is not an event log: it does not begin with \"\(String(decoding: EventLog.magic, as: UTF8.self))\""
        case .otherFormat(let format):
            "it is an event log of format \(format), and this build reads format \(EventLog.format) only: "
                + "replay it with the build that wrote it"
        case .damaged(let position, let reason): "it is damaged at byte \(position): \(reason)"
        }
    }
}
