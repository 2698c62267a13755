/// The server side of an HTTP/1.1 connection, which handles one request at a time.
final class HTTP1Session: WebSession {
    /// A request whose body is being read.
    struct Incoming {
        enum Framing {
            case length(left: Int)
            case chunked(ChunkDecoder)
        }
        let head: RequestHead
        let limit: Int
        var framing: Framing
    }

    enum Phase {
        case head
        case body(Incoming)
        /// Discarding the body of a rejected request.
        case skipping(Int)
        /// A handler has the request.
        case answering
        /// The response has started.
        case streaming
        case ended
    }

    let outbox: Outbox
    let limits: WebLimits
    private let handler: any WebHandler
    let budget: BodyBudget
    private let wake: @Sendable () -> Void

    @exclusivity(unchecked) var phase = Phase.head
    @exclusivity(unchecked) var parser: HeadParser
    /// Unconsumed input, starting at `pendingStart`.
    @exclusivity(unchecked) var pending: [UInt8] = []
    @exclusivity(unchecked) var pendingStart = 0
    @exclusivity(unchecked) var body: [UInt8] = []
    @exclusivity(unchecked) var ready: Request?

    /// The number of the latest request's exchange.
    @exclusivity(unchecked) var number: Int32 = 0
    var framing = ResponseEncoder.Framing.none
    var keepAliveTimer = KeepAliveTimer()
    @exclusivity(unchecked) var isHeadOnly = false
    /// The body bytes that are counted in the budget.
    @exclusivity(unchecked) var heldBytes = 0
    /// The bytes of an incomplete head, counted once it is longer than `shortHead`.
    private var heldHead = 0
    private static let shortHead = 4_096
    @exclusivity(unchecked) var gone: (@Sendable () -> Void)?
    @exclusivity(unchecked) var wanted: (@Sendable (WriteOutcome) -> Void)?
    /// The exchange whose response was incomplete when the client disconnected.
    var lostNumber: Int32?

    /// A request has finished, and pipelined input has not been parsed yet.
    @exclusivity(unchecked) private(set) var hasMore = false
    @exclusivity(unchecked) var isDraining = false
    @exclusivity(unchecked) var isWaitingForBudget = false
    /// The time since the last input, and since the current request head began.
    @exclusivity(unchecked) var quiet = Duration.zero
    @exclusivity(unchecked) var headAge = Duration.zero

    /// How to end the connection after the current response. Nil keeps it open.
    @exclusivity(unchecked) var plannedEnding: CloseMode?
    var ending: CloseMode? { if case .ended = phase { plannedEnding } else { nil } }

    /// - Parameter wake: called on any thread when `next` should be called again.
    init(outbox: Outbox, limits: WebLimits, handler: any WebHandler, budget: BodyBudget, wake: @escaping @Sendable () -> Void) {
        self.outbox = outbox
        self.limits = limits
        self.handler = handler
        self.budget = budget
        self.wake = wake
        parser = HeadParser(limits: limits)
    }

    deinit { if heldHead > 0 { _ = budget.addHead(-heldHead) } }

    var wantsRead: Bool {
        switch phase {
        case .head, .skipping: true
        case .body: !isWaitingForBudget
        case .answering, .streaming: pending.count - pendingStart < limits.pipelinedBytes
        case .ended: false
        }
    }

    // MARK: Requests

    func receive(_ bytes: UnsafeRawBufferPointer) {
        quiet = .zero
        if case .ended = phase { return }
        if pending.isEmpty {
            let used = take(bytes)
            if used < bytes.count { pending.append(contentsOf: bytes[used...]) }
        } else {
            pending.append(contentsOf: bytes)
            takePending()
        }
        countHead()
    }

    /// Counts a long incomplete head in the budget, because a stalled client holds its bytes until the timeout.
    private func countHead() {
        var held = 0
        if case .head = phase, pending.count - pendingStart > Self.shortHead { held = pending.count - pendingStart }
        guard held != heldHead else { return }
        let hasCapacity = budget.addHead(held - heldHead)
        let isLonger = held > heldHead
        heldHead = held
        guard isLonger, !hasCapacity else { return }
        pending = []
        pendingStart = 0
        _ = budget.addHead(-heldHead)
        heldHead = 0
        refuse(HTTPFault(503, "too many requests with long headers are incomplete: try again later").response)
    }

    func next() -> (number: Int32, request: Request)? {
        if isWaitingForBudget { isWaitingForBudget = !budget.mayRead(owner, wake: wake) }
        if ready == nil, !pending.isEmpty { takePending() }
        guard let request = ready else { return nil }
        ready = nil
        return (number, request)
    }

    private func takePending() {
        hasMore = false
        // Moves the array out of the property, so that removing its prefix does not copy it.
        var bytes = pending
        pending = []
        let start = pendingStart
        pendingStart = start + bytes.withUnsafeBytes { take(UnsafeRawBufferPointer(rebasing: $0[start...])) }
        if pendingStart == bytes.count {
            bytes = []
            pendingStart = 0
        } else if pendingStart > limits.pipelinedBytes {
            bytes.removeFirst(pendingStart)
            pendingStart = 0
        }
        pending = bytes
    }

    /// Parses until a request is complete or the input ends. Returns the number of bytes consumed.
    private func take(_ bytes: UnsafeRawBufferPointer) -> Int {
        var used = 0
        do {
            while used < bytes.count {
                let rest = UnsafeRawBufferPointer(rebasing: bytes[used...])
                switch phase {
                case .head:
                    guard let length = try parser.parse(rest) else { return used }
                    used += length
                    let head = RequestHead(bytes: Array(rest[..<length]), layout: parser.layout)
                    begin(head, rest.count - length)
                case .body(let incoming):
                    phase = .answering
                    used += try takeBody(incoming, rest)
                case .skipping(let left):
                    let count = min(left, rest.count)
                    used += count
                    if count == left { awaitRequest() } else { phase = .skipping(left - count) }
                case .answering, .streaming: return used
                case .ended: return bytes.count
                }
            }
        } catch {
            refuse(error.response)
            return bytes.count
        }
        return used
    }

    func awaitRequest() {
        phase = .head
        hasMore = !pending.isEmpty
        parser = HeadParser(limits: limits)
        isHeadOnly = false
        (quiet, headAge) = (.zero, .zero)
    }

    /// - Parameter available: the bytes already received after the head.
    private func begin(_ head: RequestHead, _ available: Int) {
        number &+= 1
        isHeadOnly = head.method == .head
        let length = head.contentLength ?? 0
        switch handler.accept(head) {
        case .refuse(let response):
            phase = .answering
            // A body that is short or already received is skipped, which keeps the connection open.
            let isWorthIt = !parser.isChunked && (length <= available || length <= limits.pipelinedBytes && !parser.expectsContinue)
            guard isWorthIt else { return refuse(response) }
            respond(number, response)
            if case .head = phase, length > 0 { phase = .skipping(length) }
        case .read(let limit):
            guard length <= limit else {
                phase = .answering
                return refuse(handler.tooLarge(head, limit: limit))
            }
            guard parser.isChunked || length > 0 else {
                phase = .answering
                ready = Request(head: head, body: [])
                return
            }
            if parser.expectsContinue, available == 0, head.version != .http10 { outbox.output.append("HTTP/1.1 100 Continue\r\n\r\n") }
            let framing: Incoming.Framing = parser.isChunked ? .chunked(ChunkDecoder(limits: limits)) : .length(left: length)
            phase = .body(Incoming(head: head, limit: limit, framing: framing))
        }
    }

    private func takeBody(_ incoming: Incoming, _ bytes: UnsafeRawBufferPointer) throws(HTTPFault) -> Int {
        var incoming = incoming
        let used: Int
        let isWhole: Bool
        switch incoming.framing {
        case .length(let left):
            used = min(left, bytes.count)
            isWhole = used == left
            // Reserving the announced length is cheap, because the pages become resident only as the bytes arrive.
            if body.isEmpty { body.reserveCapacity(isWhole ? used : left) }
            append(UnsafeRawBufferPointer(rebasing: bytes[..<used]))
            incoming.framing = .length(left: left - used)
        case .chunked(var decoder):
            incoming.framing = .length(left: 0)
            used = try decoder.decode(bytes) { data throws(HTTPFault) in
                guard body.count + data.count <= incoming.limit else {
                    throw HTTPFault(handler.tooLarge(incoming.head, limit: incoming.limit))
                }
                append(data)
            }
            isWhole = decoder.isDone
            incoming.framing = .chunked(decoder)
        }
        if isWhole {
            ready = Request(head: incoming.head, body: body)
            body = []
        } else {
            phase = .body(incoming)
            isWaitingForBudget = !budget.mayRead(owner, wake: wake)
        }
        return used
    }

    private func append(_ data: UnsafeRawBufferPointer) {
        body.append(contentsOf: data)
        heldBytes += data.count
        budget.add(data.count)
    }

    var owner: BodyBudget.Owner { BodyBudget.Owner(session: ObjectIdentifier(self), number: number) }
}
