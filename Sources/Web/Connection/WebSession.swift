/// Calls to run after the connection's lock is released, because handler code may call back into the connection.
struct DeferredCalls {
    var isEmpty: Bool { calls.isEmpty && dropped == nil }
    private var calls: [@Sendable () -> Void] = []
    /// Held only so that it is released outside the lock.
    private var dropped: (@Sendable () -> Void)?

    mutating func call(_ body: @escaping @Sendable () -> Void) { calls.append(body) }

    mutating func drop(_ body: (@Sendable () -> Void)?) {
        guard let body else { return }
        if dropped == nil { dropped = body } else { calls.append { _ = body } }
    }

    func run() { for call in calls { call() } }
}

/// A session's pending output: bytes for the client and calls to handlers.
final class Outbox {
    @exclusivity(unchecked) var output = OutputQueue()
    @exclusivity(unchecked) var deferred = DeferredCalls()
    /// The source of the `date` header. Nil omits it.
    let date: DateHeader?

    init(date: DateHeader?) { self.date = date }
}

/// The server's protocol state for an HTTP/1.1 or HTTP/2 connection. It consumes and produces bytes, and has no I/O or clock.
///
/// All calls run under the connection's lock. Numbers identify exchanges, and calls for a finished exchange are ignored.
protocol WebSession: AnyObject {
    /// How to end the connection once the output is sent. Nil while it stays open.
    var ending: CloseMode? { get }
    /// False while more input could not be used. The caller must still detect a disconnect.
    var wantsRead: Bool { get }
    /// True if `next` should be called again even without new input.
    var hasMore: Bool { get }
    /// True between requests, when closing the connection would lose nothing.
    var isIdle: Bool { get }

    func receive(_ bytes: UnsafeRawBufferPointer)
    /// The next complete request, with the number for its response.
    func next() -> (number: Int32, request: Request)?

    func respond(_ number: Int32, _ response: Response)
    func begin(_ number: Int32, _ head: ResponseHead)
    /// Returns false if the exchange is over.
    func write(_ number: Int32, _ bytes: [UInt8]) -> Bool
    /// Called after `write`. Returns true if the handler must wait, and then stores `wanted`.
    func mustWait(_ number: Int32, _ wanted: @escaping @Sendable (WriteOutcome) -> Void) -> Bool
    func finish(_ number: Int32)
    func abort(_ number: Int32)
    /// The handler has released the exchange.
    func release(_ number: Int32)
    /// Stores a callback for a disconnect before the response is complete. Returns false if the client is already gone, and the caller then
    /// runs it.
    func setGone(_ number: Int32, _ body: @escaping @Sendable () -> Void) -> Bool
    func isOpen(_ number: Int32) -> Bool

    /// Moves held-back data to the output queue while the queue has space.
    func pump()
    /// Advances the timeouts.
    func tick(_ elapsed: Duration)
    /// Stops accepting new requests. With `isFinal`, confirms this to clients that had only an advance notice.
    func drain(isFinal: Bool)
    /// Called when the connection is lost.
    func close()
}

/// How the server closes a connection.
enum CloseMode: Hashable, Sendable {
    /// Close at once. The client has finished sending.
    case close
    /// The client may still be sending. Its input must be drained for a while, or it would not see the response.
    case linger
    /// Reset the connection. A normal close would mark the end of the body and hide that the response is incomplete.
    case reset
}
