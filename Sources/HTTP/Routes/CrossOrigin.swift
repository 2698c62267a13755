import PatinaWeb

/// The CORS policy. Web pages from other origins have no access unless the configuration lists their origin.
struct CrossOrigin: Sendable {
    /// Origins whose pages may read (`api.allowed_origins`); `*`: all.
    var readers: [String] = []
    /// Origins whose pages may also run transactions (`api.writing_origins`).
    var writers: [String] = []
    /// Host names under which a proxy serves the agent, with the port if it is not the default (`api.allowed_hosts`). Pages from these
    /// hosts count as same-origin even if the proxy rewrites the Host header.
    var hosts: [String] = []

    /// - Parameter origin: nil if the browser did not send one.
    private func mayWrite(_ origin: String?) -> Bool { writers.contains("*") || origin.map { writers.contains($0) } == true }
    private func mayRead(_ origin: String?) -> Bool {
        readers.contains("*") || origin.map { readers.contains($0) } == true || mayWrite(origin)
    }

    private func isAllowed(_ origin: String?, _ route: Route?) -> Bool {
        route?.nature == .writes ? mayWrite(origin) : mayRead(origin)
    }

    /// The response to a forbidden cross-origin request. Nil for non-browser clients, same-origin pages and allowed origins.
    func refusal(of head: RequestHead, _ route: Route?) -> Response? {
        let isHarmless = route?.nature ?? .harmless == .harmless
        let beginsSomething = head.method == .get && !isHarmless
        guard let page = head.foreignPage ?? (beginsSomething ? head.embeddingPage : nil), !isAllowed(page.origin, route) else {
            return nil
        }
        if !page.isCertain, isHarmless || isOwn(page.origin) { return nil }
        return Self.refusal(page.origin, route)
    }

    private func isOwn(_ origin: String?) -> Bool {
        guard let origin, let scheme = origin.firstRange(of: "://") else { return false }
        return hosts.contains { $0.lowercased() == origin[scheme.upperBound...].lowercased() }
    }

    private static func refusal(_ origin: String?, _ route: Route?) -> Response {
        let page = origin.map { "pages from \($0.prefix(255))" } ?? "pages from other sites"
        if route?.nature == .writes { return .text(403, "\(page) may not write to this agent: add the origin to api.writing_origins\n") }
        // Browsers send no origin for links and images, so no setting could allow them.
        guard origin != nil else {
            return .text(403, "links and images on other sites may not use this agent: open the URL directly\n")
        }
        return .text(403, "\(page) may not use this agent: add the origin to api.allowed_origins\n")
    }

    /// The CORS response headers for an allowed origin. Empty for all other requests.
    func fields(for head: RequestHead) -> [HeaderField] {
        guard !readers.isEmpty || !writers.isEmpty, let origin = head.value(of: "origin"), mayRead(origin) else { return [] }
        return [
            HeaderField("access-control-allow-origin", origin), HeaderField("vary", "origin"),
            HeaderField("access-control-expose-headers", "corro-query-id, corro-query-hash, patina-heartbeat, \(ErrorHeader.code)"),
        ]
    }

    /// The response to a CORS preflight request. Nil for any other request.
    func preflight(_ head: RequestHead, _ route: Route?) -> Response? {
        guard head.method == .options, head.value(of: "access-control-request-method") != nil else { return nil }
        let fields = fields(for: head)
        guard !fields.isEmpty else { return nil }
        let origin = head.value(of: "origin")
        guard isAllowed(origin, route) else { return Self.refusal(origin, route) }
        return Response(
            status: 204,
            fields: fields + [
                HeaderField("access-control-allow-methods", "GET, POST"),
                HeaderField(
                    "access-control-allow-headers",
                    "authorization, content-type, idempotency-key, last-event-id, \(ErrorHeader.optIn), traceparent, tracestate"),
                HeaderField("access-control-max-age", "3600"),
            ])
    }

    /// Wraps an exchange so that its response has the CORS headers.
    func exchange(_ exchange: Exchange, for head: RequestHead) -> Exchange {
        let fields = fields(for: head)
        return fields.isEmpty ? exchange : Exchange(carrier: Carrier(exchange, fields), number: 0)
    }

    /// Adds headers to every response.
    private final class Carrier: ExchangeCarrier {
        private let exchange: Exchange
        private let fields: [HeaderField]

        init(_ exchange: Exchange, _ fields: [HeaderField]) {
            self.exchange = exchange
            self.fields = fields
        }

        func respond(_ number: Int32, _ response: Response) {
            var response = response
            response.head.fields += fields
            exchange.respond(response)
        }

        func begin(_ number: Int32, _ head: ResponseHead) {
            exchange.begin(
                status: head.status, contentType: head.contentType, fields: head.fields + fields, keepAlive: head.keepAlive)
        }

        func write(_ number: Int32, _ bytes: [UInt8], whenWanted: @escaping @Sendable (WriteOutcome) -> Void) -> WriteOutcome? {
            exchange.write(bytes, whenWanted: whenWanted)
        }

        func finish(_ number: Int32) { exchange.finish() }
        func abort(_ number: Int32) { exchange.abort() }
        /// The wrapped exchange is released when its last reference goes.
        func release(_ number: Int32) {}
        func onGone(_ number: Int32, _ body: @escaping @Sendable () -> Void) { exchange.onGone(body) }
        func isGone(_ number: Int32) -> Bool { exchange.isGone }
    }
}
