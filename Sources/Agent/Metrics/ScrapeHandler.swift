import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaWeb
import Synchronization

/// Serves Prometheus scrapes at any path, as Corrosion does.
///
/// The port may be open to anyone, so the cost must not grow with the number of clients. All waiting requests share one response, and there
/// is a pause between collections. Every response is collected after its request arrived.
final class ScrapeHandler: WebHandler {
    enum Limits {
        /// The maximum number of waiting scrapes; further ones get status 503.
        static let waiting = 64
        /// The pause between two collections.
        static let rest = Duration.milliseconds(100)
        /// The maximum size of a request head, and the number of streams per HTTP/2 connection.
        static let headBytes = 8 << 10
        static let streams = 8
        /// A small share of the descriptors: 4 of 64, and 124 of 1,024.
        static var connections: Int { max(2, min(512, (OpenFiles.limit - 32) / 8)) }
    }

    private struct State {
        var waiting: [Exchange] = []
        var isCollecting = false
    }

    private let authenticator: Authenticator
    private let collect: @Sendable () async -> String?
    private let state = Mutex(State())

    /// - Parameters:
    ///   - token: required of every request, unless it is nil.
    ///   - collect: builds the response, or returns nil after shutdown. It is never called concurrently.
    init(token: String?, collect: @escaping @Sendable () async -> String?) {
        authenticator = Authenticator(sharedToken: token)
        self.collect = collect
    }

    func accept(_ head: RequestHead) -> Acceptance {
        guard isAllowed(head) else {
            let advice = "send 'Authorization: Bearer TOKEN', with telemetry.prometheus.token"
            return .refuse(Self.text(401, advice, [HeaderField("www-authenticate", "Bearer")]))
        }
        guard head.method == .get || head.method == .head else {
            return .refuse(Self.text(405, "this port serves only metrics: use GET /metrics", [HeaderField("allow", "GET, HEAD")]))
        }
        return .read(bodyLimit: 0)
    }

    func tooLarge(_ head: RequestHead, limit: Int) -> Response { Self.text(413, "a scrape must not have a body") }

    func answer(_ request: Request, _ exchange: Exchange) {
        if request.head.hasPath("/health") { return exchange.respond(status: 200, contentType: "text/plain", body: Array("OK".utf8)) }
        let (hasCapacity, begins) = state.withLock { state in
            guard state.waiting.count < Limits.waiting else { return (false, false) }
            state.waiting.append(exchange)
            defer { state.isCollecting = true }
            return (true, !state.isCollecting)
        }
        if !hasCapacity { exchange.respond(Self.text(503, "\(Limits.waiting) scrapes are already waiting: try again later")) }
        if begins { Task { await serve() } }
    }

    private func serve() async {
        while true {
            let waiting = state.withLock { state in
                defer { state.waiting = [] }
                state.isCollecting = !state.waiting.isEmpty
                return state.waiting
            }
            if waiting.isEmpty { return }
            let found = await collect().map {
                Response(status: 200, contentType: "text/plain; version=0.0.4; charset=utf-8", body: Array($0.utf8))
            }
            for exchange in waiting { exchange.respond(found ?? Self.text(503, "the node is shutting down", code: .unavailable)) }
            try? await Task.sleep(for: Limits.rest)
        }
    }

    private func isAllowed(_ head: RequestHead) -> Bool {
        authenticator.authenticate(token: head.authorization.first.flatMap(Authenticator.bearerToken(in:))) != nil
    }

    private static func text(_ status: Int, _ line: String, _ fields: [HeaderField] = [], code: ErrorCode? = nil) -> Response {
        Response(status: status, contentType: "text/plain; charset=utf-8", fields: fields, body: Array((line + "\n").utf8))
            .withErrorCode(code)
    }
}
