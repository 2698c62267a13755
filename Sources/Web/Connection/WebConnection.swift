import Glibc
import Synchronization

/// What a connection stands on: a socket, TLS on one, or a test's memory.
protocol ByteTransport: AnyObject, Sendable {
    /// Takes as many bytes as it can without waiting; 0 when it is full, -1 when the client is gone. From any thread, one at a time.
    func send(_ vectors: UnsafeBufferPointer<iovec>) -> Int
    /// Has `WebConnection.resume` called on the loop, soon. From any thread.
    func wake()
}

/// A client's connection without its socket: finds out what it speaks, gives whole requests to the handler, and brings the answers back.
///
/// The loop gives it bytes and time. Answers come from any thread and leave on the same, so that a small one costs no hop: that is why
/// the session has a lock. It is never held while a handler runs.
///
/// Unchecked because the compiler cannot see that `lock` guards everything that changes.
final class WebConnection: ExchangeCarrier, @unchecked Sendable {
    /// What the loop should do for the connection.
    struct Wishes: Hashable {
        var wantsRead = true
        var wantsWrite = false
        /// `resume` has something to do.
        var wantsTurn = false
        /// All has been said.
        var ending: Ending?
    }

    private let limits: WebLimits
    private let handler: any WebHandler
    private let budget: BodyBudget
    private let transport: any ByteTransport

    private let lock = Mutex(())
    private let outbox: Outbox
    @exclusivity(unchecked) private var session: (any WebSession)?
    /// The first bytes, as long as they could be the preface of HTTP/2.
    private var preface: [UInt8] = []
    private var age = Duration.zero
    /// Time since the transport last took something of what waits for it.
    @exclusivity(unchecked) private var stalled = Duration.zero
    @exclusivity(unchecked) private var isBlocked = false
    @exclusivity(unchecked) private var isLost = false
    /// The loop is at work here and will look at the wishes when it is done.
    @exclusivity(unchecked) private var isDriven = false
    @exclusivity(unchecked) private var isWoken = false
    /// It speaks HTTP/1.1: nothing has to be read while a request is being answered. Set by the loop, with the first bytes.
    @exclusivity(unchecked) private(set) var isSequential = false
    /// What the loop was last told.
    @exclusivity(unchecked) private var wishes = Wishes()

    /// - Parameter date: nil: answers say nothing of the time.
    init(limits: WebLimits, handler: any WebHandler, budget: BodyBudget, transport: any ByteTransport, date: AnswerDate? = nil) {
        outbox = Outbox(date: date)
        self.limits = limits
        self.handler = handler
        self.budget = budget
        self.transport = transport
    }

    // MARK: On the loop

    /// Bytes of the client have come.
    func receive(_ bytes: UnsafeRawBufferPointer) -> Wishes {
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

    /// The transport takes bytes again, or `wake` was asked for.
    func resume(isWritable: Bool = false) -> Wishes {
        drive {
            isWoken = false
            if isWritable { isBlocked = false }
        }
    }

    func tick(_ elapsed: Duration) -> Wishes {
        drive {
            if !outbox.output.isEmpty { stalled += elapsed }
            if stalled > limits.stallTimeout { return lose() }
            if let session { return session.tick(elapsed) }
            age += elapsed
            if age > limits.headTimeout { lose() }
        }
    }

    /// True when no request is under way, and nothing waits for the client.
    var isIdle: Bool { lock.withLock { _ in outbox.output.isEmpty && session?.isIdle ?? true } }

    /// Begins to end the connection, without hurting a request that was sent.
    ///
    /// - Parameter isFinal: false to say so first, true a moment later.
    func drain(isFinal: Bool) -> Wishes {
        drive { if let session { session.drain(isFinal: isFinal) } else { lose() } }
    }

    /// The client is gone, or is no longer wanted.
    func close() { _ = drive { lose() } }

    private struct Step {
        var next: (number: Int32, request: Request)?
        var notices: Notices
        var wishes: Wishes
    }

    /// Runs `body`, gives the handler the requests that are whole now, and says what is wanted after that.
    private func drive(_ body: () -> Void) -> Wishes {
        var step = lock.withLock { _ in
            isDriven = true
            body()
            return takeStep()
        }
        step.notices.run()
        while let (number, request) = step.next {
            handler.answer(request, Exchange(carrier: self, number: number))
            step = lock.withLock { _ in takeStep() }
            step.notices.run()
        }
        return step.wishes
    }

    private func takeStep() -> Step {
        flush()
        // Who does not read its answers gets no more of them.
        let next = isLost || outbox.output.count >= limits.queuedBytes ? nil : session?.next()
        flush()
        if next == nil {
            isDriven = false
            wishes = currentWishes
        }
        return Step(next: next, notices: takeNotices(), wishes: wishes)
    }

    // MARK: Under the lock

    private func makeSession(_ version: Preface.Version) -> any WebSession {
        // Not weakly: each reference to an object that has a weak one is counted the slow way. A socket lets go of this when it closes.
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

    private var currentWishes: Wishes {
        if isLost { return Wishes(wantsRead: false, ending: .close) }
        let isFull = outbox.output.count >= limits.queuedBytes
        let ending = outbox.output.isEmpty ? session?.ending : nil
        return Wishes(
            wantsRead: !isFull && session?.wantsRead ?? true, wantsWrite: !outbox.output.isEmpty, wantsTurn: session?.hasMore ?? false,
            ending: ending)
    }

    private func takeNotices() -> Notices {
        guard !outbox.notices.isEmpty else { return Notices() }
        let notices = outbox.notices
        outbox.notices = Notices()
        return notices
    }

    // MARK: From any thread

    /// Does something for a handler, sends what came of it, and wakes the loop if that has to do anything about it.
    private func act<Result>(_ body: (any WebSession) -> Result) -> Result? {
        let (result, mustWake, notices) = lock.withLock { _ -> (Result?, Bool, Notices) in
            guard let session, !isLost else { return (nil, false, Notices()) }
            let result = body(session)
            flush()
            let mustWake = !isDriven && !isWoken && currentWishes != wishes
            if mustWake { isWoken = true }
            return (result, mustWake, takeNotices())
        }
        if mustWake { transport.wake() }
        notices.run()
        return result
    }

    func respond(_ number: Int32, _ response: Response) { _ = act { $0.respond(number, response) } }
    func begin(_ number: Int32, _ head: ResponseHead) {
        let isWhole = lock.withLock { _ in
            session?.begin(number, head)
            return session?.isOpen(number) == false
        }
        // Nothing follows with which it could leave.
        if isWhole { _ = act { _ in } }
    }
    func finish(_ number: Int32) { _ = act { $0.finish(number) } }
    func abort(_ number: Int32) { _ = act { $0.abort(number) } }
    func release(_ number: Int32) {
        // Mostly it has its answer, and there is nothing to do.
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
        let (isGone, notices) = lock.withLock { _ in (session?.setGone(number, body) == false, takeNotices()) }
        notices.run()
        if isGone { body() }
    }

    func isGone(_ number: Int32) -> Bool { lock.withLock { _ in isLost || session?.isOpen(number) != true } }
}
