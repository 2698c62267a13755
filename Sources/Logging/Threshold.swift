import Synchronization

/// The minimum level shared by all loggers with one label. It is atomic, because it may change while they are in use.
final class Threshold: Sendable {
    private let rank: Atomic<UInt8>

    /// - Parameter level: nil disables all messages.
    init(_ level: Logger.Level?) { rank = Atomic(Self.rank(level)) }

    func set(_ level: Logger.Level?) { rank.store(Self.rank(level), ordering: .relaxed) }

    func passes(_ level: Logger.Level) -> Bool { level.rank >= rank.load(ordering: .relaxed) }

    private static func rank(_ level: Logger.Level?) -> UInt8 { level?.rank ?? .max }
}
