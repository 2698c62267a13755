import PatinaWeb

/// What pages of other origins may do in a browser: nothing, unless the configuration names theirs.
struct CrossOrigin: Sendable {
    /// Origins whose pages may read (`api.allowed_origins`); `*`: all.
    var readers: [String] = []
    /// Those whose pages may run transactions as well (`api.writing_origins`).
    var writers: [String] = []
    /// Names under which a proxy offers the agent, with the port if it is not the usual one (`api.allowed_hosts`): pages there are the
    /// agent's own, also where the proxy calls it otherwise.
    var hosts: [String] = []

    /// - Parameter origin: nil: not known.
    private func mayWrite(_ origin: String?) -> Bool { writers.contains("*") || origin.map { writers.contains($0) } == true }
    private func mayRead(_ origin: String?) -> Bool {
        readers.contains("*") || origin.map { readers.contains($0) } == true || mayWrite(origin)
    }

    private func isAllowed(_ origin: String?, _ route: Route?) -> Bool {
        route?.nature == .writes ? mayWrite(origin) : mayRead(origin)
    }

    /// The answer to what a page may not send; nil for programs, for pages of the agent itself, and where it may.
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
        let page = origin.map { "pages of \($0.prefix(255))" } ?? "pages of other sites"
        if route?.nature == .writes { return .text(403, "\(page) may not write here: api.writing_origins names those that may\n") }
        // Browsers do not say whose a link or an image is, so no key would help.
        guard origin != nil else {
            return .text(403, "links and images of other sites may not use this agent: open the address itself, without a link\n")
        }
        return .text(403, "\(page) may not use this agent: api.allowed_origins names those that may read\n")
    }

    /// The fields that let a browser show an answer to the page that asked; none for other clients and pages.
    func fields(for head: RequestHead) -> [HeaderField] {
        guard !readers.isEmpty || !writers.isEmpty, let origin = head.value(of: "origin"), mayRead(origin) else { return [] }
        return [
            HeaderField("access-control-allow-origin", origin), HeaderField("vary", "origin"),
            HeaderField("access-control-expose-headers", "corro-query-id, corro-query-hash, patina-heartbeat, \(ErrorHeader.code)"),
        ]
    }

    /// The answer to a browser that asks whether it may send a request; nil for anything else.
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
                    "access-control-allow-headers", "authorization, content-type, idempotency-key, last-event-id, \(ErrorHeader.optIn)"),
                HeaderField("access-control-max-age", "3600"),
            ])
    }

    /// An exchange whose answer has the fields.
    func exchange(_ exchange: Exchange, for head: RequestHead) -> Exchange {
        let fields = fields(for: head)
        return fields.isEmpty ? exchange : Exchange(carrier: Carrier(exchange, fields), number: 0)
    }

    /// Adds fields to the head of whatever answer comes.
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
                status: head.status, contentType: head.contentType, fields: head.fields + fields, signOfLife: head.signOfLife)
        }

        func write(_ number: Int32, _ bytes: [UInt8], whenWanted: @escaping @Sendable (WriteOutcome) -> Void) -> WriteOutcome? {
            exchange.write(bytes, whenWanted: whenWanted)
        }

        func finish(_ number: Int32) { exchange.finish() }
        func abort(_ number: Int32) { exchange.abort() }
        /// The exchange goes with its last user.
        func release(_ number: Int32) {}
        func onGone(_ number: Int32, _ body: @escaping @Sendable () -> Void) { exchange.onGone(body) }
        func isGone(_ number: Int32) -> Bool { exchange.isGone }
    }
}
