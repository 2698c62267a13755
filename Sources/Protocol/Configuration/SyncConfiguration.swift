/// The timing and limits of sync, the anti-entropy protocol.
public struct SyncConfiguration: Hashable, Sendable {
    /// How a client session finds the actors in which two ledgers differ.
    public enum Comparison: UInt8, Hashable, Sendable, CaseIterable {
        /// Use a sketch whose size follows the difference if the server supports that, and buckets otherwise.
        case sketches
        /// The baseline: send the digests of up to 256 buckets, and receive the state of all actors in those that differ.
        case buckets
    }

    /// A node serves both kinds of session, whatever this setting is.
    public var comparison: Comparison = .sketches
    /// The interval between rounds while peers are known to differ.
    public var minimumInterval: Duration = .seconds(1)
    /// The interval doubles up to this limit while digests agree or rounds achieve nothing.
    public var maximumInterval: Duration = .seconds(12)
    /// Every interval is lengthened at random by up to this percentage.
    public var jitterPercent = 25
    /// How long a peer's digest must have differed before a session is opened. Broadcast usually closes the difference sooner.
    public var settleTime: Duration = .milliseconds(500)
    /// How long a session that lacks at most `rangeVersions` versions waits before requesting them. Under constant writes a peer is always
    /// slightly ahead, and broadcast is about to deliver nearly all of the difference.
    public var graceTime: Duration = .milliseconds(250)
    /// A session that receives nothing for this long is reset.
    public var sessionTimeout: Duration = .seconds(10)
    /// A client session ends after this long, so that a slow server cannot occupy it forever.
    public var sessionLimit: Duration = .seconds(60)
    /// How long a busy server asks the client to wait.
    public var retryAfter: Duration = .seconds(2)
    /// No further request is sent while the apply queue has more chunks than this.
    public var resumeBelowChunks = 1_024
    /// The maximum number of versions in one requested range, so that one actor cannot delay the others.
    public var rangeVersions: UInt64 = 64
    /// The interval between the starts of audit passes, which compare all rows with peers. Zero disables them.
    public var auditInterval: Duration = .seconds(600)
    /// The size at which a state is split into frames.
    public var stateFrameBytes = 64 * 1_024
    /// A snapshot transfer is considered only if a session has fetched this many bytes of versions and at least as many remain
    /// (`docs/internals/anti-entropy.md`). Zero disables sending and receiving snapshots. Only this package's engines support them.
    public var copyBytes = 8 * 1_024 * 1_024

    public init() {}

    /// The configuration with every invalid value replaced by the nearest valid one.
    var validated: SyncConfiguration {
        var result = self
        // With a zero interval, rounds would repeat without time advancing.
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
