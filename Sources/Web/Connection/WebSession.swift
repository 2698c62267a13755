/// Calls that are due once a connection's lock is free: whatever belongs to a handler may come back to the connection.
struct Notices {
    var isEmpty: Bool { calls.isEmpty && dropped == nil }
    private var calls: [@Sendable () -> Void] = []
    /// Kept only to be let go outside of the lock.
    private var dropped: (@Sendable () -> Void)?

    mutating func call(_ body: @escaping @Sendable () -> Void) { calls.append(body) }

    mutating func drop(_ body: (@Sendable () -> Void)?) {
        guard let body else { return }
        if dropped == nil { dropped = body } else { calls.append { _ = body } }
    }

    func run() { for call in calls { call() } }
}

/// What a session has for its connection: bytes for the client, and calls for handlers.
final class Outbox {
    @exclusivity(unchecked) var output = OutputQueue()
    @exclusivity(unchecked) var notices = Notices()
    /// What answers say of the time; nil where nobody knows it.
    let date: AnswerDate?

    init(date: AnswerDate?) { self.date = date }
}

/// One side of a connection that speaks HTTP/1.1 or HTTP/2: takes and gives bytes, does no I/O, and knows no clock.
///
/// Everything happens under the lock of its connection. Numbers tell the exchanges apart; what is asked about one that is over is ignored.
protocol WebSession: AnyObject {
    /// How the connection ends once the output has left; nil while it goes on.
    var ending: Ending? { get }
    /// False while more bytes could not be used. The end of the connection must be seen all the same.
    var wantsRead: Bool { get }
    /// True when `next` is to be asked again, though nothing came.
    var hasMore: Bool { get }
    /// True between requests: nothing would be lost with the connection.
    var isIdle: Bool { get }

    func receive(_ bytes: UnsafeRawBufferPointer)
    /// The next whole request, to be answered under its number.
    func next() -> (number: Int32, request: Request)?

    func respond(_ number: Int32, _ response: Response)
    func begin(_ number: Int32, _ head: ResponseHead)
    /// False when nobody wants the bytes any more.
    func write(_ number: Int32, _ bytes: [UInt8]) -> Bool
    /// Called after `write`: true when the handler has to wait, and `wanted` is kept for later.
    func mustWait(_ number: Int32, _ wanted: @escaping @Sendable (WriteOutcome) -> Void) -> Bool
    func finish(_ number: Int32)
    func abort(_ number: Int32)
    /// The handler has let go of the exchange.
    func release(_ number: Int32)
    /// Keeps what is to be done when the client leaves before its answer is complete. False when it has left: then it is to be done now.
    func setGone(_ number: Int32, _ body: @escaping @Sendable () -> Void) -> Bool
    func isOpen(_ number: Int32) -> Bool

    /// Appends what is to be sent and was held back until now, as long as there is little in the output.
    func pump()
    /// Time has passed.
    func tick(_ elapsed: Duration)
    /// Takes no new requests. `isFinal`: says so to clients that were only warned before.
    func drain(isFinal: Bool)
    /// The connection is lost.
    func close()
}

enum Ending: Hashable, Sendable {
    /// The client has said all that it wanted to.
    case close
    /// The client may still be sending: it sees the answer only if that is taken from it for a while.
    case linger
    /// The client has to see that there would have been more, and only a reset says so: the end of the connection is that of the answer.
    case reset
}
