/// How nodes compare what they know and fetch what they lack.
public struct SyncConfiguration: Hashable, Sendable {
    /// How the sessions that a node opens find the actors in which two ledgers differ.
    public enum Comparison: UInt8, Hashable, Sendable, CaseIterable {
        /// By a sketch whose size follows the difference, with members that can; by buckets with the others.
        case sketches
        /// The baseline: by the digests of up to 256 buckets, and the state of all actors in those that differ.
        case buckets
    }

    /// Whatever it is, a node serves sessions of both kinds.
    public var comparison: Comparison = .sketches
    /// The pause between rounds while peers are known to have something else than we do.
    public var minimumInterval: Duration = .seconds(1)
    /// The pause that it grows to, doubling, while digests agree or rounds bring nothing.
    public var maximumInterval: Duration = .seconds(12)
    /// Every pause is stretched by a random part of up to this many hundredths.
    public var jitterPercent = 25
    /// How long a peer's digest must have differed before a session is worth it: broadcast usually is faster.
    public var settleTime: Duration = .milliseconds(500)
    /// How long a session that needs no more than one range of versions waits before it asks: under constant writes a peer
    /// is always a little ahead of us, and nearly all of that is on its way already.
    public var graceTime: Duration = .milliseconds(250)
    /// A session in which nothing arrives for so long is dropped.
    public var sessionTimeout: Duration = .seconds(10)
    /// A session that a node runs itself ends after this long, so that a slow server does not keep its place for ever.
    public var sessionLimit: Duration = .seconds(60)
    /// What a server that is full tells the client to wait.
    public var retryAfter: Duration = .seconds(2)
    /// No further request while more chunks than this wait for the store.
    public var resumeBelowChunks = 1_024
    /// Versions of one actor that one range of a request spans at most, so that no actor holds up the others.
    public var rangeVersions: UInt64 = 64
    /// From the beginning of one comparison of all rows with those of peers to that of the next; zero: never.
    public var auditInterval: Duration = .seconds(600)
    /// Bytes at which a peer's state is cut into frames.
    public var stateFrameBytes = 64 * 1_024
    /// Bytes of versions that a session must have brought, and must have before it, for a copy of the database to be thought of
    /// (`docs/internals/snapshot-transfer.md`). Zero: this node neither takes nor gives copies. Counts only in the engines of this package.
    public var copyBytes = 8 * 1_024 * 1_024

    public init() {}

    /// The configuration with every value raised to the nearest that the machine can work with.
    var sane: SyncConfiguration {
        var result = self
        // Rounds without a pause would never let time pass.
        result.minimumInterval = max(minimumInterval, .milliseconds(10))
        result.maximumInterval = max(maximumInterval, result.minimumInterval)
        result.jitterPercent = min(max(jitterPercent, 0), 100)
        result.settleTime = max(settleTime, .zero)
        result.graceTime = max(graceTime, .zero)
        result.sessionTimeout = max(sessionTimeout, .milliseconds(100))
        result.retryAfter = max(retryAfter, .milliseconds(1))
        result.rangeVersions = max(rangeVersions, 1)
        return result
    }
}
