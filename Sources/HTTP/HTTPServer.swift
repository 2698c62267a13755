import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaTracing
import PatinaWeb

/// Serves the HTTP API on one socket, over HTTP/1.1 and HTTP/2.
public final class HTTPServer: Sendable {
    /// The settings that all of an agent's API servers share.
    public struct Configuration: Sendable {
        /// The TLS certificate. Nil for plain HTTP.
        public var identity: ServerIdentity?
        public var endpointName: String?
        public var bearerToken: String?
        /// Named tokens, beside `bearerToken` or alone.
        package var tokens: (any TokenSource)?
        public var limits = HTTPLimits()
        /// Additional host names that are accepted in the Host header, such as a proxy's; `*` accepts all. The check applies only on
        /// loopback without a token.
        public var allowedHosts: [String] = []
        /// This machine's own host names.
        public var hostNames: [String] = []
        /// Origins whose web pages may read; `*` allows all.
        public var allowedOrigins: [String] = []
        /// Origins whose web pages may also run transactions; `*` allows all.
        public var writingOrigins: [String] = []
        /// Health problems that `GET /v1/status` reports in addition to the node's. Called for each request.
        public var problems: @Sendable () -> [String] = { [] }
        /// Builds the response of `GET /v1/cluster`, or returns nil after shutdown. If unset, that route and the cluster page are disabled.
        package var overview: (@Sendable () async -> ClusterSnapshot?)?
        /// The agent is configured for the shared schema, which tells clients that they may send DDL.
        package var isSchemaShared = false
        /// The agent runs as `corrosion`, some of whose callers reject unknown JSON fields.
        package var hasCorrosionForms = false
        /// Nil if tracing is off.
        package var tracer: Tracer?

        public init() {}
    }

    private let server: WebServer
    private let watches: WatchRegistry

    /// - Parameter loop: serves the connections. It must outlive the server and must not be the node's loop.
    package init(_ configuration: Configuration, backend: any ClientAccess, loop: EventLoop, logger: Logger) {
        let names = ServerNames(
            own: configuration.hostNames, allowed: configuration.allowedHosts, setting: "api.allowed_hosts",
            identity: configuration.identity)
        let handler = Self.handler(configuration, backend)
        watches = handler.watches
        server = WebServer(
            limits: configuration.limits.web, handler: handler, identity: configuration.identity,
            // A token already defeats DNS rebinding, because a foreign page does not have it.
            names: configuration.bearerToken == nil && configuration.tokens == nil ? names : nil, loop: loop, logger: logger)
    }

    /// The request handler alone, for callers that provide their own connections.
    package static func makeHandler(_ configuration: Configuration, backend: any ClientAccess) -> some WebHandler {
        handler(configuration, backend)
    }

    private static func handler(_ configuration: Configuration, _ backend: any ClientAccess) -> APIHandler {
        APIHandler(
            backend: backend,
            authorization: Authorization(
                endpointName: configuration.endpointName,
                authenticator: Authenticator(sharedToken: configuration.bearerToken, namedTokens: configuration.tokens)),
            limits: configuration.limits,
            crossOrigin: CrossOrigin(
                readers: configuration.allowedOrigins, writers: configuration.writingOrigins, hosts: configuration.allowedHosts),
            problems: configuration.problems, overview: configuration.overview.map { CachedResponse($0) },
            isSchemaShared: configuration.isSchemaShared, hasCorrosionForms: configuration.hasCorrosionForms, tracer: configuration.tracer)
    }

    /// Creates a server for another socket of the same agent. The two servers share their limits.
    ///
    /// - Parameter identity: the TLS certificate. Nil for plain HTTP.
    public init(beside other: HTTPServer, identity: ServerIdentity?) {
        server = WebServer(beside: other.server, identity: identity)
        watches = other.watches
    }

    /// Listens and serves until `shutdown`. Call either this or `serve`, once.
    ///
    /// - Parameter address: port 0 lets the system choose.
    /// - Returns: the bound address.
    /// - Throws: if the address cannot be bound.
    public func start(on address: Address) throws(SystemError) -> Address { try server.start(on: address) }

    /// Serves a Unix socket until `shutdown`.
    ///
    /// - Parameters:
    ///   - listener: a non-blocking listening socket, which the server closes.
    ///   - path: used in log messages.
    public func serve(_ listener: CInt, at path: String) { server.serve(listener, at: path) }

    /// Stops accepting connections. Returns when every request has its response, or after `grace`.
    public func shutdown(grace: Duration) async {
        watches.close()
        await server.shutdown(grace: grace)
    }
}
