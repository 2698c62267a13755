import PatinaWeb

/// The resource limits of the HTTP API. Reaching one produces an error status, so clients cannot make memory grow without bound.
public struct HTTPLimits: Hashable, Sendable {
    /// The maximum size of a request body (`api.max_body_bytes`). A larger body is discarded with status 413.
    public var bodyBytes = 64 * 1_024 * 1_024
    /// The maximum number of concurrent requests on one data route. Further requests get status 503.
    public var dataRequests = 128
    /// The same limit for `/v1/table_stats` and `/v1/health`.
    public var statusRequests = 4
    /// The maximum number of tables in one `/v1/table_stats` request.
    public var countedTables = 1_000
    /// The maximum number of open watches.
    var watches = 4_096
    /// The default time that a query may take to produce a row.
    public var queryTimeout: Duration = .seconds(60)
    /// Bodies up to this size are parsed on the connection's thread. Larger ones would delay other connections and are parsed in a task.
    public var inlineBytes = 16 * 1_024
    /// Bodies above this size are processed one at a time.
    public var largeBytes = 1_024 * 1_024
    /// The size of the first chunk of a query's response. Later chunks are almost twice as large.
    public var rowBytes = 64 * 1_024
    /// The limits on connections.
    public var web = WebLimits()

    public init() {}
}
