/// The bounds of everything that tracing keeps or sends.
package enum TraceLimits {
    /// A longer `tracestate` loses its last members. W3C Trace Context asks for at least this much.
    static let stateBytes = 512
    static let stateMembers = 32
    /// A longer SQL comment is not searched for a context.
    static let commentBytes = 4_096
    /// A longer attribute value is truncated.
    static let attributeBytes = 256
    /// The latest sampled writes whose contexts a host remembers.
    static let writes = 8_192
    /// How long the context of a write or a prepared statement is passed on. Version numbers and statements can be used again.
    package static let contextLifetime = Duration.seconds(60)
    /// The contexts that are added to one message, or read from it.
    static let messageBytes = 64 << 10
    /// The latest merges without a context, which may still arrive by another path.
    static let recentMerges = 256
    /// The sync sessions, and the batches of merges, that can have an open span.
    static let openSpans = 1_024
}
