/// Sends handlers' responses to the client.
extension HTTP1Session {
    /// Responds and closes the connection, discarding the rest of the request.
    func refuse(_ response: Response) {
        plannedEnding = .linger
        send(response)
    }

    func respond(_ number: Int32, _ response: Response) {
        guard number == self.number, case .answering = phase else { return }
        send(response)
    }

    private func send(_ response: Response) {
        let status = response.head.status
        let hasBody = status != 204 && status != 304
        appendHead(response.head, hasBody ? .length(response.body.count) : .none)
        if hasBody, !isHeadOnly, !response.body.isEmpty { outbox.output.append(response.body) }
        complete()
    }

    func begin(_ number: Int32, _ head: ResponseHead) {
        guard number == self.number, case .answering = phase else { return }
        // HTTP/1.0 has no chunked encoding, so closing the connection ends the body.
        framing = parser.layout.version == .http10 ? .untilClose : .chunked
        if case .untilClose = framing { plannedEnding = .linger }
        appendHead(head, framing)
        giveBack()
        keepAliveTimer = KeepAliveTimer(head.keepAlive)
        phase = .streaming
        guard isHeadOnly else { return }
        // A HEAD request wants no body, so the handler is stopped as if the client had disconnected.
        lostNumber = number
        if let gone { outbox.deferred.call(gone) }
        gone = nil
        complete()
    }

    private func appendHead(_ head: ResponseHead, _ framing: ResponseEncoder.Framing) {
        let isPersistent = plannedEnding == nil && !isDraining && parser.isPersistent
        // A client may send more, such as a line break after its body. A closed socket would then reset and lose the rest of the response.
        if !isPersistent, plannedEnding == nil { plannedEnding = .linger }
        ResponseEncoder.append(
            head, framing, version: parser.layout.version, isPersistent: isPersistent, date: outbox.date, to: &outbox.output)
    }

    func write(_ number: Int32, _ bytes: [UInt8]) -> Bool {
        guard number == self.number, case .streaming = phase else { return false }
        guard !bytes.isEmpty else { return true }
        keepAliveTimer.spoke()
        append(bytes)
        return true
    }

    private func append(_ bytes: [UInt8]) {
        switch framing {
        case .chunked:
            outbox.output.append(bytes.count, radix: 16)
            outbox.output.append("\r\n")
            outbox.output.append(bytes)
            outbox.output.append("\r\n")
        case .untilClose: outbox.output.append(bytes)
        case .none, .length: break
        }
    }

    func mustWait(_ number: Int32, _ wanted: @escaping @Sendable (WriteOutcome) -> Void) -> Bool {
        guard number == self.number, case .streaming = phase, outbox.output.count >= limits.queuedBytes else { return false }
        self.wanted = wanted
        return true
    }

    func finish(_ number: Int32) {
        guard number == self.number, case .streaming = phase else { return }
        if case .chunked = framing { outbox.output.append("0\r\n\r\n") }
        complete()
    }

    func abort(_ number: Int32) {
        guard number == self.number else { return }
        switch phase {
        case .streaming, .answering:
            // The missing last chunk tells the client that the response is incomplete.
            plannedEnding = .close
            if case .streaming = phase, case .untilClose = framing { plannedEnding = .reset }
            complete()
        case .head, .body, .skipping, .ended: return
        }
    }

    func release(_ number: Int32) {
        guard number == self.number else { return }
        if case .answering = phase { respond(number, Response(status: 500).withErrorCode()) }
        abort(number)
    }

    func setGone(_ number: Int32, _ body: @escaping @Sendable () -> Void) -> Bool {
        guard isOpen(number) else { return number != lostNumber }
        outbox.deferred.drop(gone)
        gone = body
        return true
    }

    func isOpen(_ number: Int32) -> Bool {
        guard number == self.number else { return false }
        switch phase {
        case .answering, .streaming: return true
        case .head, .body, .skipping, .ended: return false
        }
    }

    /// Called when the whole response is in the output queue.
    private func complete() {
        giveBack()
        outbox.deferred.drop(gone)
        gone = nil
        if let wanted { outbox.deferred.call { wanted(.gone) } }
        wanted = nil
        if plannedEnding == nil { awaitRequest() } else { end() }
    }

    private func end() {
        phase = .ended
        pending = []
        pendingStart = 0
        body = []
    }

    private func giveBack() {
        guard heldBytes > 0 else { return }
        budget.remove(heldBytes, of: owner)
        heldBytes = 0
    }

    // MARK: The connection

    func pump() {
        guard let wanted, outbox.output.count <= limits.queuedBytes / 2 else { return }
        self.wanted = nil
        outbox.deferred.call { wanted(.wanted) }
    }

    func tick(_ elapsed: Duration) {
        quiet += elapsed
        switch phase {
        case .head:
            if !pending.isEmpty { headAge += elapsed }
            if headAge > limits.headTimeout {
                refuse(HTTPFault(408, "timed out waiting for the request headers").response)
            } else if quiet > limits.idleTimeout {
                plannedEnding = .close
                end()
            }
        case .body, .skipping:
            if isWaitingForBudget, quiet > limits.bodyWait {
                refuse(HTTPFault(503, "too many large requests at once").response)
            } else if quiet > limits.bodyTimeout {
                refuse(HTTPFault(408, "timed out waiting for the request body").response)
            }
        case .streaming: if outbox.output.isEmpty, let sign = keepAliveTimer.pass(elapsed, atMost: limits.silence) { append(sign) }
        case .answering, .ended: break
        }
    }

    var isIdle: Bool { if case .head = phase { pending.isEmpty } else { false } }

    func drain(isFinal: Bool) {
        isDraining = true
        guard case .head = phase, pending.isEmpty else { return }
        plannedEnding = .close
        end()
    }

    func close() {
        if isOpen(number) {
            lostNumber = number
            if let gone { outbox.deferred.call(gone) }
        }
        gone = nil
        plannedEnding = .close
        complete()
    }
}
