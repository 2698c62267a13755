/// Logs the messages of one component, identified by its label.
///
/// A disabled message costs one atomic load: neither its text nor its metadata is evaluated.
public struct Logger: Sendable {
    /// The severity of a message, in ascending order.
    public enum Level: String, Hashable, Sendable, CaseIterable, Comparable {
        case trace, debug, info, notice, warning, error, critical

        var rank: UInt8 {
            switch self {
            case .trace: 0
            case .debug: 1
            case .info: 2
            case .notice: 3
            case .warning: 4
            case .error: 5
            case .critical: 6
            }
        }

        public static func < (left: Level, right: Level) -> Bool { left.rank < right.rank }
    }

    public typealias Message = String
    /// Structured fields of a message. They are written in key order.
    public typealias Metadata = [String: String]

    /// One message that passed the filter.
    public struct Record: Hashable, Sendable {
        public let level: Level
        public let label: String
        public let message: Message
        public let metadata: Metadata
    }

    public let label: String
    /// The minimum level of this logger, applied in addition to the log's filter.
    public var logLevel: Level
    private let threshold: Threshold
    private let take: @Sendable (Record) -> Void

    /// Creates a standalone logger, for tests and programs without an `AgentLog`.
    ///
    /// - Parameter take: receives each record on the logging thread, and must not block.
    public init(label: String, level: Level = .info, _ take: @escaping @Sendable (Record) -> Void) {
        self.init(label: label, level: level, threshold: Threshold(.trace), take)
    }

    init(label: String, level: Level = .trace, threshold: Threshold, _ take: @escaping @Sendable (Record) -> Void) {
        self.label = label
        self.logLevel = level
        self.threshold = threshold
        self.take = take
    }

    /// Discards all messages.
    public static let silent = Logger(label: "silent", threshold: Threshold(nil)) { _ in }

    /// Whether messages of this level are currently logged.
    public func takes(_ level: Level) -> Bool { level >= logLevel && threshold.passes(level) }

    /// Logs a message. `message` and `metadata` are evaluated only if the level is enabled.
    public func log(_ level: Level, _ message: @autoclosure () -> Message, metadata: @autoclosure () -> Metadata = [:]) {
        guard takes(level) else { return }
        take(Record(level: level, label: label, message: message(), metadata: metadata()))
    }

    public func trace(_ message: @autoclosure () -> Message, metadata: @autoclosure () -> Metadata = [:]) {
        log(.trace, message(), metadata: metadata())
    }

    public func debug(_ message: @autoclosure () -> Message, metadata: @autoclosure () -> Metadata = [:]) {
        log(.debug, message(), metadata: metadata())
    }

    public func info(_ message: @autoclosure () -> Message, metadata: @autoclosure () -> Metadata = [:]) {
        log(.info, message(), metadata: metadata())
    }

    public func notice(_ message: @autoclosure () -> Message, metadata: @autoclosure () -> Metadata = [:]) {
        log(.notice, message(), metadata: metadata())
    }

    public func warning(_ message: @autoclosure () -> Message, metadata: @autoclosure () -> Metadata = [:]) {
        log(.warning, message(), metadata: metadata())
    }

    public func error(_ message: @autoclosure () -> Message, metadata: @autoclosure () -> Metadata = [:]) {
        log(.error, message(), metadata: metadata())
    }

    public func critical(_ message: @autoclosure () -> Message, metadata: @autoclosure () -> Metadata = [:]) {
        log(.critical, message(), metadata: metadata())
    }
}
