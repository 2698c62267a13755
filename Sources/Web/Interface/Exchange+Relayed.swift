import Synchronization

extension Exchange {
    /// The same exchange, in which somebody else than its handler has a say.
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

private final class RelayCarrier: ExchangeCarrier {
    /// What the handler wants done when its client is gone; done once at most.
    final class Farewell: Sendable {
        private struct Body { let run: @Sendable () -> Void }

        private let body: Mutex<Body?>

        init(_ body: @escaping @Sendable () -> Void) { self.body = Mutex(Body(run: body)) }

        func run() { body.withLock { $0.take() }?.run() }
    }

    struct State {
        var isRevoked = false
        /// It holds on to the handler, which holds on to this: so it belongs to the connection, which drops it with the answer.
        weak var farewell: Farewell?
        var forget: (@Sendable () -> Void)?
    }

    let state = Mutex(State())
    private let exchange: Exchange

    init(_ exchange: Exchange) { self.exchange = exchange }

    func revoke() {
        let farewell = state.withLock { state in
            state.isRevoked = true
            return state.farewell
        }
        exchange.abort()
        farewell?.run()
    }

    func onGone(_ number: Int32, _ body: @escaping @Sendable () -> Void) {
        let farewell = Farewell(body)
        let isRevoked = state.withLock { state in
            state.farewell = farewell
            return state.isRevoked
        }
        if isRevoked { farewell.run() } else { exchange.onGone { farewell.run() } }
    }

    func release(_ number: Int32) { state.withLock { $0.forget.take() }?() }

    func respond(_ number: Int32, _ response: Response) { exchange.respond(response) }

    func begin(_ number: Int32, _ head: ResponseHead) {
        exchange.begin(status: head.status, contentType: head.contentType, fields: head.fields, signOfLife: head.signOfLife)
    }

    func write(_ number: Int32, _ bytes: [UInt8], whenWanted: @escaping @Sendable (WriteOutcome) -> Void) -> WriteOutcome? {
        exchange.write(bytes, whenWanted: whenWanted)
    }

    func finish(_ number: Int32) { exchange.finish() }
    func abort(_ number: Int32) { exchange.abort() }
    func isGone(_ number: Int32) -> Bool { exchange.isGone }
}
