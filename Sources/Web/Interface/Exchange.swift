import PatinaCore

/// The result of writing a chunk of a streamed response.
public enum WriteOutcome: Hashable, Sendable {
    /// The next chunk may be written.
    case wanted
    /// The client disconnected or the response was aborted. Further chunks are discarded.
    case gone
}

/// Delivers the responses of exchanges to their clients. Connections and tests implement it. Any thread may call its methods.
public protocol ExchangeCarrier: AnyObject, Sendable {
    func respond(_ number: Int32, _ response: Response)
    func begin(_ number: Int32, _ head: ResponseHead)
    func write(_ number: Int32, _ bytes: [UInt8], whenWanted: @escaping @Sendable (WriteOutcome) -> Void) -> WriteOutcome?
    func finish(_ number: Int32)
    func abort(_ number: Int32)
    /// The exchange was released. If it has no response yet, it will never get one.
    func release(_ number: Int32)
    func onGone(_ number: Int32, _ body: @escaping @Sendable () -> Void)
    func isGone(_ number: Int32) -> Bool
}

/// A carrier or transport that can tell where its client is.
protocol ClientLocating {
    var clientAddress: Address? { get }
}

/// The handle through which a handler responds to one request: all at once with `respond`, or as a stream with `begin`, `write` and
/// `finish`.
///
/// Any thread may call its methods. Output for a disconnected client is discarded. Releasing an exchange without a complete response is a
/// bug in the handler; the client then sees status 500 or an aborted stream.
public final class Exchange: Sendable {
    private let carrier: any ExchangeCarrier
    private let number: Int32

    /// - Parameter number: identifies the exchange within its carrier.
    public init(carrier: any ExchangeCarrier, number: Int32) {
        self.carrier = carrier
        self.number = number
    }

    deinit { carrier.release(number) }

    /// Sends the complete response. Call it once. The calling thread writes to the socket if no other output is pending.
    public func respond(_ response: Response) { carrier.respond(number, response) }

    public func respond(status: Int, contentType: StaticString? = nil, fields: [HeaderField] = [], body: [UInt8] = []) {
        carrier.respond(number, Response(status: status, contentType: contentType, fields: fields, body: body))
    }

    /// Starts a streamed response. Call it once. The headers go out with the first chunk; an empty chunk sends them alone.
    ///
    /// - Parameter keepAlive: sent whenever the stream has been idle for `WebLimits.silence`.
    public func begin(status: Int, contentType: StaticString? = nil, fields: [HeaderField] = [], keepAlive: KeepAlive? = nil) {
        carrier.begin(number, ResponseHead(status: status, contentType: contentType, fields: fields, keepAlive: keepAlive))
    }

    /// Queues the next chunk, of any size, and reports when the following one may be written. Calls must not overlap.
    ///
    /// - Parameter whenWanted: called once later, on any thread, exactly if this returns nil because the client is slower than the handler.
    /// - Returns: the outcome, if it is known at once.
    public func write(_ bytes: [UInt8], whenWanted: @escaping @Sendable (WriteOutcome) -> Void) -> WriteOutcome? {
        carrier.write(number, bytes, whenWanted: whenWanted)
    }

    /// The async form: returns when the next chunk may be written.
    public func write(_ bytes: [UInt8]) async -> WriteOutcome {
        await withCheckedContinuation { continuation in
            if let outcome = carrier.write(number, bytes, whenWanted: { continuation.resume(returning: $0) }) {
                continuation.resume(returning: outcome)
            }
        }
    }

    /// Ends the stream normally.
    public func finish() { carrier.finish(number) }

    /// Aborts the stream, so that the client sees it as incomplete.
    public func abort() { carrier.abort(number) }

    /// Runs `body` once if the client disconnects before the response is complete, or at once if it already has. A later call replaces the
    /// callback.
    public func onGone(_ body: @escaping @Sendable () -> Void) { carrier.onGone(number, body) }

    /// The client's address, if it is connected over TCP. Read it only during `WebHandler.answer`, while the socket is certain to be open.
    package var clientAddress: Address? { (carrier as? any ClientLocating)?.clientAddress }

    /// True once the client has disconnected or the response is complete.
    public var isGone: Bool { carrier.isGone(number) }
}
