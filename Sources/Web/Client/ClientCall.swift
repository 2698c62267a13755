import PatinaCore
import PatinaIO

/// The state of one `AsyncHTTPClient` request and its response.
///
/// `Sendable` is unchecked because the compiler does not know that only the loop's thread uses the properties other than `loop` and
/// `silence`.
final class ClientCall: @unchecked Sendable {
    typealias HeadResult = Result<ClientResponseHead, HTTPClientError>
    typealias PartResult = Result<[UInt8]?, HTTPClientError>

    /// Reading from the socket pauses when this many body bytes wait for the consumer.
    private static let bufferedBytes = 256 * 1_024

    /// The longest that a read waits for more of the body.
    let silence = Monitor<Duration?>(nil)
    private let loop: EventLoop
    private var connection: ClientConnection?
    private var parser = ResponseParser(method: "")
    private var body: [UInt8] = []
    private var failure: HTTPClientError?
    private var deadline: Deadline?
    private var silenceDeadline: Deadline?
    private var coversBody = false
    private var isAlone = false
    private var begun: ((HeadResult) -> Void)?
    private var waiting: ((PartResult) -> Void)?
    private var finished: ((ClientConnection) -> Void)?

    init(loop: EventLoop) { self.loop = loop }

    // MARK: From any thread

    func cancel() { loop.execute { [self] in fail(.cancelled) } }

    /// The next chunk of the body, or nil at the end.
    func next() async throws(HTTPClientError) -> [UInt8]? {
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                loop.execute { [self] in
                    precondition(waiting == nil, "only one task may read a response body")
                    waiting = { continuation.resume(returning: $0) }
                    give()
                    guard waiting != nil, let limit = silence.withLock({ $0 }) else { return }
                    silenceDeadline = loop.schedule(after: limit) { [weak self] in self?.fail(.timedOut) }
                }
            }
        } onCancel: {
            cancel()
        }
        return try result.get()
    }

    // MARK: On the loop

    /// - Parameters:
    ///   - coversBody: the timeout also covers the response body.
    ///   - finished: receives the connection when the response is complete and the connection can be reused.
    ///   - begun: called once, with the response head or an error.
    func start(
        _ request: ClientRequest, on connection: ClientConnection, timeout: Duration, coversBody: Bool = false,
        finished: @escaping (ClientConnection) -> Void, then begun: @escaping (HeadResult) -> Void
    ) {
        var bytes: [UInt8] = []
        if failure == nil { do throws(HTTPClientError) { bytes = try request.encoded(for: connection.endpoint) } catch { failure = error } }
        if let failure {
            connection.close()
            return begun(.failure(failure))
        }
        self.coversBody = coversBody
        isAlone = request.isAlone
        self.connection = connection
        self.begun = begun
        self.finished = finished
        parser = ResponseParser(method: request.method)
        deadline = loop.schedule(after: timeout) { [weak self] in self?.fail(.timedOut) }
        connection.start(bytes) { [self] in receive($0) }
    }

    private func receive(_ event: ClientConnection.Event) {
        do throws(HTTPClientError) {
            switch event {
            case .connected: return
            case .bytes(let bytes): try parser.receive(bytes, into: &body)
            case .ended: try parser.end()
            case .failed(let error): throw error
            }
        } catch {
            // Data that arrived before the failure is still delivered.
            begin()
            return fail(error)
        }
        begin()
        if parser.isDone, let connection {
            self.connection = nil
            endWaiting()
            if parser.isPersistent, !isAlone { finished?(connection) } else { connection.close() }
            finished = nil
        }
        give()
    }

    /// Delivers the response head once it is complete.
    private func begin() {
        guard let head = parser.head, let begun else { return }
        self.begun = nil
        if !coversBody { endWaiting() }
        begun(.success(head))
    }

    /// Delivers buffered data to a waiting consumer, and pauses or resumes reading.
    private func give() {
        if let waiting, !body.isEmpty || parser.isDone || failure != nil {
            self.waiting = nil
            silenceDeadline?.cancel()
            silenceDeadline = nil
            // Data that arrived before the failure is still delivered.
            if body.isEmpty, let failure { return waiting(.failure(failure)) }
            let part = body
            body = []
            waiting(.success(part.isEmpty ? nil : part))
        }
        connection?.isReading = body.count < Self.bufferedBytes
    }

    private func endWaiting() {
        deadline?.cancel()
        deadline = nil
    }

    private func fail(_ error: HTTPClientError) {
        guard failure == nil, !parser.isDone else { return }
        failure = error
        endWaiting()
        connection?.close()
        connection = nil
        finished = nil
        if let begun {
            self.begun = nil
            begun(.failure(error))
        }
        give()
    }
}
