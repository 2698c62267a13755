import CNghttp2

/// The server side of an HTTP/2 connection. libnghttp2 does the framing, and this class enforces the resource limits.
///
/// libnghttp2 is never re-entered from its callbacks (`HTTP2Callbacks`). They only record events, which are acted on afterwards.
final class HTTP2Session: WebSession {
    let limits: WebLimits
    let outbox: Outbox
    private let handler: any WebHandler
    private let budget: BodyBudget
    private let wake: @Sendable () -> Void

    private var session: OpaquePointer?
    private var streams: [Int32: HTTP2Stream] = [:]
    /// Complete requests for the handler, in order.
    private var ready: [(number: Int32, request: Request)] = []
    /// The exchanges that handlers hold, including those of closed streams. Opening and resetting streams must not start unbounded work.
    private var running = 0
    /// The held exchanges whose clients left before the response was complete.
    private var lost: Set<Int32> = []
    private var waitingForBudget: Set<Int32> = []
    /// The size of the headers of all unanswered requests.
    private var heldHeadBytes = 0
    private var idle = Duration.zero

    private(set) var ending: CloseMode?
    let hasMore = false

    init(outbox: Outbox, limits: WebLimits, handler: any WebHandler, budget: BodyBudget, wake: @escaping @Sendable () -> Void) {
        self.outbox = outbox
        self.limits = limits
        self.handler = handler
        self.budget = budget
        self.wake = wake
        session = HTTP2Callbacks.makeSession(for: self, limits: limits)
    }

    deinit { if let session { nghttp2_session_del(session) } }

    /// libnghttp2 limits only its acknowledgements of PING and SETTINGS. It would queue any number of RST_STREAM frames.
    var wantsRead: Bool {
        guard let session, ending == nil else { return false }
        return nghttp2_session_get_outbound_queue_size(session) < limits.queuedFrames
    }

    func receive(_ bytes: UnsafeRawBufferPointer) {
        guard let session, ending == nil else { return }
        let used = nghttp2_session_mem_recv(session, bytes.bindMemory(to: UInt8.self).baseAddress, bytes.count)
        // After a fatal error, libnghttp2 produces no more output.
        if used != bytes.count { ending = .linger }
    }

    func next() -> (number: Int32, request: Request)? {
        if !waitingForBudget.isEmpty { resumeWaitingBodies() }
        guard !ready.isEmpty else { return nil }
        running += 1
        return ready.removeFirst()
    }

    func pump() {
        guard let session else { return }
        while outbox.output.count < limits.queuedBytes {
            var bytes: UnsafePointer<UInt8>?
            let count = nghttp2_session_mem_send(session, &bytes)
            guard count > 0 else {
                if count < 0 { ending = .close }
                break
            }
            outbox.output.append(UnsafeRawBufferPointer(start: bytes, count: count))
        }
        if ending == nil, nghttp2_session_want_read(session) == 0, nghttp2_session_want_write(session) == 0 { ending = .linger }
    }

    var isIdle: Bool { streams.isEmpty }

    func tick(_ elapsed: Duration) {
        guard let session, ending == nil else { return }
        idle = streams.isEmpty ? idle + elapsed : .zero
        if idle > limits.idleTimeout { nghttp2_session_terminate_session(session, NGHTTP2_NO_ERROR.rawValue) }
        for stream in Array(streams.values) {
            switch stream.phase {
            case .head, .body:
                stream.quiet += elapsed
                if waitingForBudget.contains(stream.id), stream.quiet > limits.bodyWait {
                    refuse(stream, HTTPFault(503, "too many large requests at once").response)
                } else if stream.quiet > limits.bodyTimeout {
                    refuse(stream, HTTPFault(408, "timed out waiting for the request body").response)
                }
            case .answering, .streaming, .answered:
                if case .answered = stream.phase, stream.response.isEmpty, !stream.isRequestWhole {
                    // The client keeps sending after its response. An immediate reset would make some clients discard the response.
                    stream.quiet += elapsed
                    if stream.quiet > limits.lingerTime { reset(stream.id, NGHTTP2_NO_ERROR) }
                }
                guard !stream.response.isEmpty else {
                    giveSign(stream, elapsed)
                    continue
                }
                stream.stalled += elapsed
                if stream.stalled > limits.stallTimeout { reset(stream.id, NGHTTP2_CANCEL) }
            }
        }
    }

    private func giveSign(_ stream: HTTP2Stream, _ elapsed: Duration) {
        guard case .streaming = stream.phase, !stream.isHeadOnly, let sign = stream.keepAliveTimer.pass(elapsed, atMost: limits.silence)
        else {
            return
        }
        stream.response.append(sign)
        resume(stream)
    }

    func drain(isFinal: Bool) {
        guard let session, ending == nil else { return }
        if isFinal {
            let last = nghttp2_session_get_last_proc_stream_id(session)
            nghttp2_submit_goaway(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), last, NGHTTP2_NO_ERROR.rawValue, nil, 0)
        } else {
            nghttp2_submit_shutdown_notice(session)
        }
    }

    func close() {
        ending = .close
        ready = []
        for stream in streams.values { forget(stream) }
        streams = [:]
        if let session { nghttp2_session_del(session) }
        session = nil
    }

    // MARK: Callbacks from nghttp2

    /// Returns false if there are too many streams.
    func streamBegan(_ id: Int32) -> Bool {
        guard running + streams.count < limits.streams * 2 else { return false }
        streams[id] = HTTP2Stream(id: id)
        return true
    }

    /// Returns false if the headers exceed their limits.
    func received(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, on id: Int32) -> Bool {
        guard let stream = streams[id] else { return true }
        // Trailers count towards the limits and are discarded.
        stream.fields.add(name, value)
        stream.heldHeadBytes += name.count + value.count
        heldHeadBytes += name.count + value.count
        let isTooLarge = stream.fields.size > limits.headBytes || stream.fields.count > limits.fields
        guard isTooLarge || heldHeadBytes > limits.connectionHeadBytes else { return true }
        if case .head = stream.phase {
            // This code tells the client that it may send the request again.
            if !isTooLarge { reset(id, NGHTTP2_REFUSED_STREAM) }
            complete(stream)
        }
        return false
    }

    /// - Parameter hasBody: more of the request follows.
    func headEnded(_ id: Int32, hasBody: Bool) {
        guard let stream = streams[id], case .head = stream.phase else { return }
        guard let head = stream.fields.finish() else { return refuse(stream, HTTPFault("the path is not valid").response) }
        // Only CONNECT has no path (RFC 9113, section 8.5).
        guard !head.layout.path.range.isEmpty else { return refuse(stream, HTTPFault.tunnel.response) }
        stream.isHeadOnly = head.method == .head
        switch handler.accept(head) {
        case .refuse(let response): refuse(stream, response)
        case .read(let limit):
            if let length = head.contentLength, length > limit {
                refuse(stream, handler.tooLarge(head, limit: limit))
            } else {
                stream.phase = .body(head, limit: limit)
                if hasBody, stream.fields.expectsContinue, let session { HTTP2Callbacks.askForBody(on: id, of: session) }
            }
        }
    }

    func received(_ data: UnsafeRawBufferPointer, on id: Int32) {
        guard let session else { return }
        guard let stream = streams[id], case .body(let head, let limit) = stream.phase else {
            // The data is discarded. The stream's window closes, but the connection's window must not shrink.
            nghttp2_session_consume_connection(session, data.count)
            return
        }
        stream.quiet = .zero
        stream.unconsumedBytes += data.count
        guard stream.body.count + data.count <= limit else { return refuse(stream, handler.tooLarge(head, limit: limit)) }
        if stream.body.isEmpty, let length = head.contentLength { stream.body.reserveCapacity(min(length, limit)) }
        stream.body.append(contentsOf: data)
        stream.heldBytes += data.count
        budget.add(data.count)
        takeMore(stream)
    }

    func requestEnded(_ id: Int32) {
        guard let stream = streams[id] else { return }
        stream.isRequestWhole = true
        waitingForBudget.remove(id)
        guard case .body(let head, _) = stream.phase else { return }
        stream.phase = .answering
        ready.append((id, Request(head: head, body: stream.body)))
        stream.body = []
    }

    func streamClosed(_ id: Int32) {
        guard let stream = streams.removeValue(forKey: id) else { return }
        // The stream may have been reset right after its last byte. No handler gets it then, so none will release it.
        if stream.isOpen, let place = ready.firstIndex(where: { $0.number == id }) {
            ready.remove(at: place)
            stream.phase = .answered
        }
        forget(stream)
        if let session, stream.unconsumedBytes > 0 { nghttp2_session_consume_connection(session, stream.unconsumedBytes) }
    }

    /// Copies pending response bytes into a frame. Returns nil if there are none yet.
    func fill(_ buffer: UnsafeMutableRawBufferPointer, from id: Int32) -> (count: Int, isEnd: Bool)? {
        guard let stream = streams[id] else { return (0, true) }
        var count = 0
        if !stream.response.isEmpty {
            count = stream.response.take(into: buffer)
            stream.stalled = .zero
            if stream.response.count <= limits.queuedBytes / 2, let wanted = stream.wanted {
                stream.wanted = nil
                outbox.deferred.call { wanted(.wanted) }
            }
        }
        if case .answered = stream.phase, stream.response.isEmpty { return (count, true) }
        stream.isDeferred = count == 0
        return count == 0 ? nil : (count, false)
    }

    // MARK: Bodies

    private func owner(_ id: Int32) -> BodyBudget.Owner { BodyBudget.Owner(session: ObjectIdentifier(self), number: id) }

    /// Opens the flow control window if the body budget allows it.
    private func takeMore(_ stream: HTTP2Stream) {
        guard let session, budget.mayRead(owner(stream.id), wake: wake) else {
            waitingForBudget.insert(stream.id)
            return
        }
        waitingForBudget.remove(stream.id)
        nghttp2_session_consume(session, stream.id, stream.unconsumedBytes)
        stream.unconsumedBytes = 0
    }

    private func resumeWaitingBodies() {
        for id in waitingForBudget.sorted() {
            if let stream = streams[id], case .body = stream.phase { takeMore(stream) } else { waitingForBudget.remove(id) }
        }
    }

    /// Frees the request's headers and body.
    private func giveBack(_ stream: HTTP2Stream) {
        stream.fields.discard()
        heldHeadBytes -= stream.heldHeadBytes
        stream.heldHeadBytes = 0
        waitingForBudget.remove(stream.id)
        stream.body = []
        guard stream.heldBytes > 0 else { return }
        budget.remove(stream.heldBytes, of: owner(stream.id))
        stream.heldBytes = 0
    }

    // MARK: Responses

    private func refuse(_ stream: HTTP2Stream, _ response: Response) {
        if let session, stream.unconsumedBytes > 0 { nghttp2_session_consume_connection(session, stream.unconsumedBytes) }
        stream.unconsumedBytes = 0
        stream.phase = .answering
        respond(stream.id, response)
    }

    func respond(_ number: Int32, _ response: Response) {
        guard let session, let stream = streams[number], case .answering = stream.phase else { return }
        let status = response.head.status
        let hasBody = status != 204 && status != 304
        if hasBody, !stream.isHeadOnly { stream.response.append(response.body) }
        HTTP2Callbacks.submit(
            response.head, length: hasBody ? response.body.count : nil, hasBody: !stream.response.isEmpty, date: outbox.date, on: number,
            of: session)
        complete(stream)
    }

    func begin(_ number: Int32, _ head: ResponseHead) {
        guard let session, let stream = streams[number], case .answering = stream.phase else { return }
        HTTP2Callbacks.submit(head, length: nil, hasBody: !stream.isHeadOnly, date: outbox.date, on: number, of: session)
        giveBack(stream)
        stream.keepAliveTimer = KeepAliveTimer(head.keepAlive)
        stream.phase = .streaming
        guard stream.isHeadOnly else { return }
        // A HEAD request wants no body, so the handler is stopped as if the client had disconnected.
        lost.insert(number)
        if let gone = stream.gone { outbox.deferred.call(gone) }
        stream.gone = nil
        complete(stream)
    }

    func write(_ number: Int32, _ bytes: [UInt8]) -> Bool {
        guard let stream = streams[number], case .streaming = stream.phase else { return false }
        stream.response.append(bytes)
        stream.keepAliveTimer.spoke()
        resume(stream)
        return true
    }

    func mustWait(_ number: Int32, _ wanted: @escaping @Sendable (WriteOutcome) -> Void) -> Bool {
        guard let stream = streams[number], case .streaming = stream.phase, stream.response.count >= limits.queuedBytes else {
            return false
        }
        stream.wanted = wanted
        return true
    }

    func finish(_ number: Int32) {
        guard let stream = streams[number], case .streaming = stream.phase else { return }
        complete(stream)
        resume(stream)
    }

    func abort(_ number: Int32) {
        guard let stream = streams[number], stream.isOpen else { return }
        complete(stream)
        reset(number, NGHTTP2_INTERNAL_ERROR)
    }

    func release(_ number: Int32) {
        running -= 1
        lost.remove(number)
        if let stream = streams[number], case .answering = stream.phase { respond(number, Response(status: 500).withErrorCode()) }
        abort(number)
    }

    func setGone(_ number: Int32, _ body: @escaping @Sendable () -> Void) -> Bool {
        guard let stream = streams[number], stream.isOpen else { return !lost.contains(number) }
        outbox.deferred.drop(stream.gone)
        stream.gone = body
        return true
    }

    func isOpen(_ number: Int32) -> Bool { streams[number]?.isOpen ?? false }

    private func resume(_ stream: HTTP2Stream) {
        // libnghttp2 treats resuming a stream that is not deferred as an error.
        guard let session, stream.isDeferred else { return }
        stream.isDeferred = false
        nghttp2_session_resume_data(session, stream.id)
    }

    private func reset(_ id: Int32, _ code: nghttp2_error_code) {
        guard let session else { return }
        nghttp2_submit_rst_stream(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), id, code.rawValue)
    }

    /// Called when the stream gets no further response bytes.
    private func complete(_ stream: HTTP2Stream) {
        giveBack(stream)
        stream.phase = .answered
        stream.quiet = .zero
        outbox.deferred.drop(stream.gone)
        stream.gone = nil
    }

    /// Cleans up a closed stream.
    private func forget(_ stream: HTTP2Stream) {
        if stream.isOpen {
            lost.insert(stream.id)
            if let gone = stream.gone { outbox.deferred.call(gone) }
        }
        if let wanted = stream.wanted { outbox.deferred.call { wanted(.gone) } }
        (stream.gone, stream.wanted) = (nil, nil)
        giveBack(stream)
        stream.phase = .answered
    }
}
