import Synchronization

extension Exchange {
    /// Wraps the exchange so that a third party, such as a token revocation, can abort it.
    ///
    /// - Parameter watch: receives a closure that aborts the exchange; to the handler this looks like a client disconnect. It returns a
    ///   closure that cancels the watch.
    package func relayed(
        revokedBy watch: (@escaping @Sendable () -> Void) -> @Sendable () -> Void
    ) -> Exchange {
        let carrier = RelayCarrier(self)
        let forget = watch { [weak carrier] in carrier?.revoke() }
        carrier.state.withLock { $0.forget = forget }
        return Exchange(carrier: carrier, number: 0)
    }
}

/// Forwards a response to another exchange, and lets a third party abort it.
private final class RelayCarrier: ExchangeCarrier {
    /// The handler's disconnect callback, which runs at most once.
    final class DisconnectCallback: Sendable {
        private struct Body { let run: @Sendable () -> Void }

        private let body: Mutex<Body?>

        init(_ body: @escaping @Sendable () -> Void) { self.body = Mutex(Body(run: body)) }

        func run() { body.withLock { $0.take() }?.run() }
    }

    struct State {
        var isRevoked = false
        /// Weak, because it retains the handler, which retains this carrier. The connection owns it and drops it with the response.
        weak var onDisconnect: DisconnectCallback?
        var forget: (@Sendable () -> Void)?
    }

    let state = Mutex(State())
    private let exchange: Exchange

    init(_ exchange: Exchange) { self.exchange = exchange }

    func revoke() {
        let onDisconnect = state.withLock { state in
            state.isRevoked = true
            return state.onDisconnect
        }
        exchange.abort()
        onDisconnect?.run()
    }

    func onGone(_ number: Int32, _ body: @escaping @Sendable () -> Void) {
        let onDisconnect = DisconnectCallback(body)
        let isRevoked = state.withLock { state in
            state.onDisconnect = onDisconnect
            return state.isRevoked
        }
        if isRevoked { onDisconnect.run() } else { exchange.onGone { onDisconnect.run() } }
    }

    func release(_ number: Int32) { state.withLock { $0.forget.take() }?() }

    func respond(_ number: Int32, _ response: Response) { exchange.respond(response) }

    func begin(_ number: Int32, _ head: ResponseHead) {
        exchange.begin(status: head.status, contentType: head.contentType, fields: head.fields, keepAlive: head.keepAlive)
    }

    func write(_ number: Int32, _ bytes: [UInt8], whenWanted: @escaping @Sendable (WriteOutcome) -> Void) -> WriteOutcome? {
        exchange.write(bytes, whenWanted: whenWanted)
    }

    func finish(_ number: Int32) { exchange.finish() }
    func abort(_ number: Int32) { exchange.abort() }
    func isGone(_ number: Int32) -> Bool { exchange.isGone }
}
