import PatinaTracing
import PatinaWeb

extension Route.Call {
    /// Starts the request's span, if it is sampled. It names the route, because the path and the query may contain data.
    mutating func trace(_ route: Route, with tracer: Tracer) {
        let head = request.head
        let parents = head.values(of: "traceparent")
        let parent =
            parents.count == 1
            ? SpanContext(traceparent: parents[0], tracestate: head.values(of: "tracestate").joined(separator: ",")) : nil
        // The probes of load balancers would crowd out the traces of an idle host.
        guard parent != nil || route.nature != .harmless,
            let span = tracer.start("\(head.methodName) \(route.path)", .server, parent: parent)
        else { return }
        span.set("http.request.method", head.methodName)
        span.set("http.route", "\(route.path)")
        self.span = span
        exchange = Exchange(carrier: TracedCarrier(exchange, span, isEndless: [.subscriptions, .feeds].contains(route.lane)), number: 0)
    }
}

/// Forwards a response, and ends the request's span with it.
private final class TracedCarrier: ExchangeCarrier {
    private let exchange: Exchange
    private let span: ActiveSpan
    /// The stream lasts until its client leaves, so the span ends with the headers.
    private let isEndless: Bool

    init(_ exchange: Exchange, _ span: ActiveSpan, isEndless: Bool) {
        (self.exchange, self.span, self.isEndless) = (exchange, span, isEndless)
    }

    func respond(_ number: Int32, _ response: Response) {
        let (status, code) = (response.head.status, response.head.fields.first { $0.name == ErrorHeader.code }?.value)
        span.set("http.response.status_code", status)
        span.end(errorType: status < 500 ? nil : code ?? "\(status)")
        exchange.respond(response)
    }

    func begin(_ number: Int32, _ head: ResponseHead) {
        span.set("http.response.status_code", head.status)
        if isEndless { span.end() }
        exchange.begin(status: head.status, contentType: head.contentType, fields: head.fields, keepAlive: head.keepAlive)
    }

    func write(_ number: Int32, _ bytes: [UInt8], whenWanted: @escaping @Sendable (WriteOutcome) -> Void) -> WriteOutcome? {
        exchange.write(bytes, whenWanted: whenWanted)
    }

    func finish(_ number: Int32) {
        span.end()
        exchange.finish()
    }

    func abort(_ number: Int32) {
        span.end(errorType: "aborted")
        exchange.abort()
    }

    func release(_ number: Int32) { span.end(errorType: "aborted") }
    func onGone(_ number: Int32, _ body: @escaping @Sendable () -> Void) { exchange.onGone(body) }
    func isGone(_ number: Int32) -> Bool { exchange.isGone }
}
