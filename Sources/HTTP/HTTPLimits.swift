import PatinaWeb

/// Every bound of the HTTP API, by name. Reaching one answers a clear status; none grows with what clients send.
public struct HTTPLimits: Hashable, Sendable {
    /// Bytes of one request body (`api.max_body_bytes`). More is refused with 413 and not kept.
    public var bodyBytes = 64 * 1_024 * 1_024
    /// Requests of one data route that are worked on at once. One more is refused with 503.
    public var dataRequests = 128
    /// The same for `/v1/table_stats` and `/v1/health`.
    public var statusRequests = 4
    /// Tables that one `/v1/table_stats` may name.
    public var countedTables = 1_000
    /// How long a query may take for a row when the request does not say.
    public var queryTimeout: Duration = .seconds(60)
    /// Bytes of a body that is read where connections are served. A longer one would hold them up, and is read elsewhere.
    public var inlineBytes = 16 * 1_024
    /// Larger bodies are worked on one after another.
    public var largeBytes = 1_024 * 1_024
    /// Bytes of a query's answer that are sent in one go. Behind the first piece of a longer one, nearly twice as many.
    public var rowBytes = 64 * 1_024
    /// Those of connections.
    public var web = WebLimits()

    public init() {}
}
