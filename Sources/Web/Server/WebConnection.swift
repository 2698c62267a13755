import Glibc
import PatinaCore
import Synchronization

/// The transport under a connection: a socket, TLS over a socket, or memory in tests.
protocol ByteTransport: AnyObject, Sendable {
    /// Sends as many bytes as possible without blocking. Returns 0 if the transport is full, or -1 if the client is gone. Any thread may
    /// call it, but calls must not overlap.
    func send(_ vectors: UnsafeBufferPointer<iovec>) -> Int
    /// Schedules `WebConnection.resume` on the loop. Any thread may call it.
    func wake()
}

/// A server connection without its socket. It detects the HTTP version, passes complete requests to the handler and sends the responses.
///
/// The event loop supplies input and time. Any thread can send a response directly, which saves a thread switch for small responses, so a
/// lock guards the session. The lock is never held while a handler runs.
///
/// `Sendable` is unchecked because the compiler cannot see that `lock` guards all mutable state.
final class WebConnection: ExchangeCarrier, ClientLocating, @unchecked Sendable {
    /// What the connection needs from the event loop.
    struct ConnectionDemand: Hashable {
        var wantsRead = true
        var wantsWrite = false
        /// `resume` has work to do.
        var wantsTurn = false
        /// Set when all output is sent and the connection should end.
        var ending: CloseMode?
    }

    private let limits: WebLimits
    private let handler: any WebHandler
    private let budget: BodyBudget
    private let transport: any ByteTransport
    var clientAddress: Address? { (transport as? any ClientLocating)?.clientAddress }

    private let lock = Mutex(())
    private let outbox: Outbox
    @exclusivity(unchecked) private var session: (any WebSession)?
    /// The first bytes, while they could still be the HTTP/2 preface.
    private var preface: [UInt8] = []
    private var age = Duration.zero
    /// The time since the transport last accepted pending output.
    @exclusivity(unchecked) private var stalled = Duration.zero
    @exclusivity(unchecked) private var isBlocked = false
    @exclusivity(unchecked) private var isLost = false
    /// The loop is inside `drive` and will read the interest when it returns.
    @exclusivity(unchecked) private var isDriven = false
    @exclusivity(unchecked) private var isWoken = false
    /// True for HTTP/1.1, where nothing must be read while a request is handled. The loop sets it on the first bytes.
    @exclusivity(unchecked) private(set) var isSequential = false
    /// The interest that was last reported to the loop.
    @exclusivity(unchecked) private var demand = ConnectionDemand()

    /// - Parameter date: nil omits the `date` header.
    init(limits: WebLimits, handler: any WebHandler, budget: BodyBudget, transport: any ByteTransport, date: DateHeader? = nil) {
        outbox = Outbox(date: date)
        self.limits = limits
        self.handler = handler
        self.budget = budget
        self.transport = transport
    }

    // MARK: On the loop

    /// Delivers bytes from the client.
    func receive(_ bytes: UnsafeRawBufferPointer) -> ConnectionDemand {
        drive {
            if let session { return session.receive(bytes) }
            if preface.isEmpty, let version = Preface.version(of: bytes) {
                makeSession(version).receive(bytes)
            } else {
                preface.append(contentsOf: bytes)
                guard let version = preface.withUnsafeBytes(Preface.version) else { return }
                let first = preface
                preface = []
                let session = makeSession(version)
                first.withUnsafeBytes { session.receive($0) }
            }
        }
    }

    /// Called when the transport is writable again, or after `wake`.
    func resume(isWritable: Bool = false) -> ConnectionDemand {
        drive {
            isWoken = false
            if isWritable { isBlocked = false }
        }
    }

    func tick(_ elapsed: Duration) -> ConnectionDemand {
        drive {
            if !outbox.output.isEmpty { stalled += elapsed }
            if stalled > limits.stallTimeout { return lose() }
            if let session { return session.tick(elapsed) }
            age += elapsed
            if age > limits.headTimeout { lose() }
        }
    }

    /// True if no request is in progress and no output is pending.
    var isIdle: Bool { lock.withLock { _ in outbox.output.isEmpty && session?.isIdle ?? true } }

    /// Starts closing the connection gracefully, letting requests in progress finish.
    ///
    /// - Parameter isFinal: false for the advance notice, true shortly afterwards.
    func drain(isFinal: Bool) -> ConnectionDemand {
        drive { if let session { session.drain(isFinal: isFinal) } else { lose() } }
    }

    /// Closes the connection at once.
    func close() { _ = drive { lose() } }

    private struct Step {
        var next: (number: Int32, request: Request)?
        var deferred: DeferredCalls
        var demand: ConnectionDemand
    }

    /// Runs `body`, passes any complete requests to the handler and returns the new interest.
    private func drive(_ body: () -> Void) -> ConnectionDemand {
        var step = lock.withLock { _ in
            isDriven = true
            body()
            return takeStep()
        }
        step.deferred.run()
        while let (number, request) = step.next {
            handler.answer(request, Exchange(carrier: self, number: number))
            step = lock.withLock { _ in takeStep() }
            step.deferred.run()
        }
        return step.demand
    }

    private func takeStep() -> Step {
        flush()
        // Backpressure: no further request is handled while the client is not reading its responses.
        let next = isLost || outbox.output.count >= limits.queuedBytes ? nil : session?.next()
        flush()
        if next == nil {
            isDriven = false
            demand = currentWishes
        }
        return Step(next: next, deferred: takeNotices(), demand: demand)
    }

    // MARK: Under the lock

    private func makeSession(_ version: Preface.Version) -> any WebSession {
        // A strong reference, because a weak one would slow all reference counting on the transport. The socket breaks the cycle when it
        // closes.
        let wake: @Sendable () -> Void = { [transport] in transport.wake() }
        let session: any WebSession =
            switch version {
            case .http1: HTTP1Session(outbox: outbox, limits: limits, handler: handler, budget: budget, wake: wake)
            case .http2: HTTP2Session(outbox: outbox, limits: limits, handler: handler, budget: budget, wake: wake)
            }
        self.session = session
        isSequential = version == .http1
        return session
    }

    private func flush() {
        while !isBlocked, !isLost {
            session?.pump()
            let count = outbox.output.count
            guard count > 0 else { return }
            var taken = 0
            outbox.output.drain { vectors in
                taken = transport.send(vectors)
                return max(0, taken)
            }
            if taken < 0 { return lose() }
            if taken > 0 { stalled = .zero } else { isBlocked = true }
        }
    }

    private func lose() {
        guard !isLost else { return }
        isLost = true
        outbox.output.removeAll()
        session?.close()
    }

    private var currentWishes: ConnectionDemand {
        if isLost { return ConnectionDemand(wantsRead: false, ending: .close) }
        let isFull = outbox.output.count >= limits.queuedBytes
        let ending = outbox.output.isEmpty ? session?.ending : nil
        return ConnectionDemand(
            wantsRead: !isFull && session?.wantsRead ?? true, wantsWrite: !outbox.output.isEmpty, wantsTurn: session?.hasMore ?? false,
            ending: ending)
    }

    private func takeNotices() -> DeferredCalls {
        guard !outbox.deferred.isEmpty else { return DeferredCalls() }
        let deferred = outbox.deferred
        outbox.deferred = DeferredCalls()
        return deferred
    }

    // MARK: From any thread

    /// Runs a handler's call on the session, sends the output, and wakes the loop if the interest changed.
    private func act<Result>(_ body: (any WebSession) -> Result) -> Result? {
        let (result, mustWake, deferred) = lock.withLock { _ -> (Result?, Bool, DeferredCalls) in
            guard let session, !isLost else { return (nil, false, DeferredCalls()) }
            let result = body(session)
            flush()
            let mustWake = !isDriven && !isWoken && currentWishes != demand
            if mustWake { isWoken = true }
            return (result, mustWake, takeNotices())
        }
        if mustWake { transport.wake() }
        deferred.run()
        return result
    }

    func respond(_ number: Int32, _ response: Response) { _ = act { $0.respond(number, response) } }
    func begin(_ number: Int32, _ head: ResponseHead) {
        let isWhole = lock.withLock { _ in
            session?.begin(number, head)
            return session?.isOpen(number) == false
        }
        // No chunk will follow to flush the head.
        if isWhole { _ = act { _ in } }
    }
    func finish(_ number: Int32) { _ = act { $0.finish(number) } }
    func abort(_ number: Int32) { _ = act { $0.abort(number) } }
    func release(_ number: Int32) {
        // The fast path: the exchange usually has its response already.
        if lock.withLock({ _ in isSequential && session?.isOpen(number) == false }) { return }
        _ = act { $0.release(number) }
    }

    func write(_ number: Int32, _ bytes: [UInt8], whenWanted: @escaping @Sendable (WriteOutcome) -> Void) -> WriteOutcome? {
        let outcome = act { session -> WriteOutcome? in
            guard session.write(number, bytes) else { return .gone }
            flush()
            return session.mustWait(number, whenWanted) ? nil : isLost ? .gone : .wanted
        }
        return outcome ?? .gone
    }

    func onGone(_ number: Int32, _ body: @escaping @Sendable () -> Void) {
        let (isGone, deferred) = lock.withLock { _ in (session?.setGone(number, body) == false, takeNotices()) }
        deferred.run()
        if isGone { body() }
    }

    func isGone(_ number: Int32) -> Bool { lock.withLock { _ in isLost || session?.isOpen(number) != true } }
}
