import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaWeb

/// The HTTP API on one socket, HTTP/1.1 and HTTP/2 alike.
public final class HTTPServer: Sendable {
    /// What every server of an agent has in common.
    public struct Configuration: Sendable {
        /// What clients are shown over TLS; nil: they speak plainly.
        public var identity: ServerIdentity?
        public var endpointName: String?
        public var bearerToken: String?
        /// Named tokens, beside `bearerToken` or alone.
        package var tokens: (any TokenSource)?
        public var limits = HTTPLimits()
        /// Names under which clients on the same host may call it beside its own, for those of a proxy; `*`: all. They matter on loopback
        /// and without a token: otherwise every name is right.
        public var allowedHosts: [String] = []
        /// Names of this host.
        public var hostNames: [String] = []
        /// Origins of pages that may read everything in a browser; `*`: all.
        public var allowedOrigins: [String] = []
        /// Origins of pages that may run transactions as well; `*`: all.
        public var writingOrigins: [String] = []
        /// What `GET /v1/status` tells besides what the node knows, a sentence each; called at each request.
        public var problems: @Sendable () -> [String] = { [] }
        /// Makes the answer to `GET /v1/cluster`, or nil once the node is shut down. Without it that route and its page are off.
        package var overview: (@Sendable () async -> ClusterAnswer?)?

        public init() {}
    }

    private let server: WebServer

    /// - Parameter loop: serves the connections; not the one that drives the node. Must outlive the server.
    package init(_ configuration: Configuration, backend: any ClientAccess, loop: EventLoop, logger: Logger) {
        let names = ServerNames(
            own: configuration.hostNames, allowed: configuration.allowedHosts, setting: "api.allowed_hosts",
            identity: configuration.identity)
        server = WebServer(
            limits: configuration.limits.web, handler: Self.makeHandler(configuration, backend: backend), identity: configuration.identity,
            // No page of a stranger has the token.
            names: configuration.bearerToken == nil && configuration.tokens == nil ? names : nil, loop: loop, logger: logger)
    }

    /// What answers the requests, for whoever has connections of another kind.
    package static func makeHandler(_ configuration: Configuration, backend: any ClientAccess) -> some WebHandler {
        APIHandler(
            backend: backend,
            authorization: Authorization(
                endpointName: configuration.endpointName,
                authenticator: Authenticator(sharedToken: configuration.bearerToken, namedTokens: configuration.tokens)),
            limits: configuration.limits,
            crossOrigin: CrossOrigin(
                readers: configuration.allowedOrigins, writers: configuration.writingOrigins, hosts: configuration.allowedHosts),
            problems: configuration.problems, overview: configuration.overview.map { SharedAnswer($0) })
    }

    /// Makes a server for another socket of the same agent: what the clients of both may take and do at a time is bounded together.
    ///
    /// - Parameter identity: what clients are shown over TLS; nil: they speak plainly.
    public init(beside other: HTTPServer, identity: ServerIdentity?) { server = WebServer(beside: other.server, identity: identity) }

    /// Listens, and serves until `shutdown`. Either this or `serve`, once.
    ///
    /// - Parameter address: port 0 lets the system choose.
    /// - Returns: the address with its port.
    /// - Throws: when the address cannot be listened on.
    public func start(on address: Address) throws(SystemError) -> Address { try server.start(on: address) }

    /// Serves a Unix socket until `shutdown`.
    ///
    /// - Parameters:
    ///   - listener: listens already, and does not block; closed by the server.
    ///   - path: for the log.
    public func serve(_ listener: CInt, at path: String) { server.serve(listener, at: path) }

    /// Accepts nothing more and returns once every request has its answer, or when `grace` is over.
    public func shutdown(grace: Duration) async { await server.shutdown(grace: grace) }
}
