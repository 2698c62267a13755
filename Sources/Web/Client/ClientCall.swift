import PatinaCore
import PatinaIO

/// One request of an `AsyncHTTPClient` and its answer, as the loop sees them.
///
/// Unchecked because the compiler does not know that everything but `loop` and `silence` belongs to the loop.
final class ClientCall: @unchecked Sendable {
    typealias HeadResult = Result<ClientResponseHead, HTTPClientError>
    typealias PartResult = Result<[UInt8]?, HTTPClientError>

    /// Bytes of a body that wait for the reader before the connection is no longer read.
    private static let bufferedBytes = 256 * 1_024

    /// How long a reader waits for more of the body at most.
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

    /// The next part of the body; nil at its end.
    func next() async throws(HTTPClientError) -> [UInt8]? {
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                loop.execute { [self] in
                    precondition(waiting == nil, "the body of an answer is read by one task")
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
    ///   - coversBody: the time-out ends with the answer in place of its head.
    ///   - finished: given the connection once the answer is whole and another request may follow.
    ///   - begun: called once, with the head or the reason why there is none.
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
            // What came before a failure is still given out.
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

    /// Gives out the head, once it is there.
    private func begin() {
        guard let head = parser.head, let begun else { return }
        self.begun = nil
        if !coversBody { endWaiting() }
        begun(.success(head))
    }

    /// Gives the reader what there is, and reads on or not.
    private func give() {
        if let waiting, !body.isEmpty || parser.isDone || failure != nil {
            self.waiting = nil
            silenceDeadline?.cancel()
            silenceDeadline = nil
            // What came before a failure is still given out.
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
