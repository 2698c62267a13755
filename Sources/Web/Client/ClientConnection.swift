import Glibc
import PatinaCore
import PatinaIO

/// A client socket on an event loop. It sends one request at a time and reports incoming bytes as events.
///
/// `Sendable` is unchecked because the compiler does not know that only the loop's thread uses it.
final class ClientConnection: @unchecked Sendable {
    enum Event {
        /// With TLS, after the handshake.
        case connected
        case bytes(UnsafeRawBufferPointer)
        case ended
        case failed(HTTPClientError)
    }

    private static let readBytes = 64 * 1_024
    /// The delay before retrying a server whose backlog is full. The kernel does not signal when it has space again.
    private static let pause = Duration.milliseconds(20)

    let endpoint: WebEndpoint
    private let loop: EventLoop
    private let alpn: String
    private let connectTimeout: Duration?
    private var deadline: Deadline?
    private var descriptor: CInt = -1
    private var watch: Watch?
    /// The TLS session, once the socket is connected. Nil without TLS.
    private var secure: SecureStream?
    /// The connection and any TLS handshake are complete.
    private var isConnected = false
    private var output = OutputQueue()
    private var receive: ((Event) -> Void)?

    /// - Parameters:
    ///   - alpn: the application protocol to negotiate over TLS.
    ///   - connectTimeout: nil uses the system's limit.
    init(to endpoint: WebEndpoint, on loop: EventLoop, speaking alpn: String = "http/1.1", connectTimeout: Duration? = nil) {
        self.endpoint = endpoint
        self.loop = loop
        self.alpn = alpn
        self.connectTimeout = connectTimeout
    }

    /// False if the server has closed the connection or sent unsolicited data.
    var isUsable: Bool {
        var byte: UInt8 = 0
        return watch != nil && recv(descriptor, &byte, 1, CInt(MSG_PEEK | MSG_DONTWAIT)) < 0 && errno == EAGAIN
    }

    var isReading = true {
        didSet { if isReading != oldValue { updateInterest() } }
    }

    /// - Parameter receive: called until the connection closes, becomes idle or starts another request. Never called from within `start`.
    func start(_ request: [UInt8], _ receive: @escaping (Event) -> Void) {
        self.receive = receive
        output.append(request)
        do throws(SystemError) {
            if watch == nil { try connect() } else { flush() }
        } catch {
            loop.execute { [self] in end(.failed(.unreachable(reason: error.reason))) }
        }
    }

    /// Queues more bytes for sending.
    func send(_ bytes: [UInt8]) {
        output.append(bytes)
        if isConnected, watch != nil { flush() }
    }

    /// Marks the connection as idle. `gone` is called if the server closes it.
    func rest(_ gone: @escaping () -> Void) {
        receive = { [self] _ in
            close()
            gone()
        }
        isReading = true
    }

    func close() {
        receive = nil
        endWaiting()
        guard let watch else { return }
        self.watch = nil
        watch.cancel()
        Glibc.close(descriptor)
    }

    private func endWaiting() {
        deadline?.cancel()
        deadline = nil
    }

    private func connect() throws(SystemError) {
        if let connectTimeout, deadline == nil {
            deadline = loop.schedule(after: connectTimeout) { [weak self] in
                self?.end(.failed(.unreachable(reason: "the connection attempt timed out after \(connectTimeout)")))
            }
        }
        do throws(SystemError) { descriptor = try endpoint.startConnecting() } catch {
            guard error.code == EAGAIN else { throw error }
            loop.schedule(after: Self.pause) { [weak self] in self?.tryAgain() }
            return
        }
        do throws(SystemError) {
            watch = try loop.watch(descriptor, for: [.writable, .hungUp]) { [self] in ready($0) }
        } catch {
            Glibc.close(descriptor)
            throw error
        }
    }

    /// The caller has its own timeout and closes the connection, which ends the retries.
    private func tryAgain() {
        guard receive != nil, watch == nil else { return }
        do throws(SystemError) { try connect() } catch { end(.failed(.unreachable(reason: error.reason))) }
    }

    private func ready(_ readiness: Readiness) {
        if !isConnected {
            handshake()
            guard isConnected else { return }
            receive?(.connected)
            // The loop reports any other readiness again.
            return flush()
        }
        if readiness.contains(.writable) { flush() }
        guard let watch else { return }
        // While reading is paused, a hang-up is reported only when the connection is dead. The remaining bytes are then read regardless.
        if readiness.contains(.hungUp) || readiness.contains(.readable) && watch.interest.contains(.readable) { read() }
    }

    /// Checks the result of connecting and advances the TLS handshake.
    private func handshake() {
        if secure == nil {
            endWaiting()
            if let error = Sockets.connectionError(of: descriptor) { return end(.failed(.unreachable(reason: error.reason))) }
            do throws(TLSFault) { secure = try endpoint.secure(descriptor, speaking: alpn) } catch {
                return end(.failed(.refused(reason: error.description)))
            }
        }
        switch secure?.handshake() ?? .done {
        case .done: isConnected = true
        case .wantsRead: watch?.interest = [.readable, .hungUp]
        case .wantsWrite: watch?.interest = [.writable, .hungUp]
        case .failed(let reason): end(.failed(.refused(reason: reason)))
        }
    }

    private func read() {
        withUnsafeTemporaryAllocation(byteCount: Self.readBytes, alignment: 16) { buffer in
            if let secure {
                switch secure.receive(into: buffer) {
                case .bytes(let count): receive?(.bytes(UnsafeRawBufferPointer(rebasing: buffer[..<count])))
                case .nothing: break
                // Pending input would wake the loop repeatedly. `flush` restores the read interest.
                case .mustSend: watch?.interest = .writable
                case .ended: end(.ended)
                case .refused(let reason): end(.failed(.refused(reason: reason)))
                case .failed(let reason): end(.failed(.cutOff(reason: reason)))
                }
                return
            }
            let count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
            if count > 0 {
                receive?(.bytes(UnsafeRawBufferPointer(rebasing: buffer[..<count])))
            } else if count == 0 {
                end(.ended)
            } else if errno != EAGAIN, errno != EINTR {
                end(.failed(.cutOff(reason: SystemError("recv").reason)))
            }
        }
    }

    private func flush() {
        guard watch != nil else { return }
        while !output.isEmpty {
            var count = 0
            output.drain { vectors in
                count = send(vectors)
                return max(0, count)
            }
            // A server that rejects a request early stops reading, but its response is still readable.
            if count < 0 { output.removeAll() }
            if count <= 0 { break }
        }
        updateInterest()
    }

    /// Returns the number of bytes sent: 0 if the socket buffer is full, or -1 if the server accepts no more.
    private func send(_ vectors: UnsafeBufferPointer<iovec>) -> Int {
        if let secure { return secure.send(vectors) }
        while true {
            let count = Glibc.send(descriptor, vectors[0].iov_base, vectors[0].iov_len, CInt(MSG_NOSIGNAL))
            if count >= 0 || errno != EINTR { return count < 0 && errno == EAGAIN ? 0 : count }
        }
    }

    /// While reading is paused, hang-ups are ignored too, because they would wake the loop repeatedly.
    private func updateInterest() {
        guard isConnected else { return }
        var interest: Readiness = isReading ? [.readable, .hungUp] : []
        if !output.isEmpty { interest.insert(.writable) }
        watch?.interest = interest
    }

    private func end(_ event: Event) {
        let receive = receive
        close()
        receive?(event)
    }
}
