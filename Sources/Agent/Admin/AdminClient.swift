import Glibc
import PatinaIO
import PatinaJSON
import PatinaProtocol

/// A client for an agent's admin socket, used by the command line.
public struct AdminClient: Sendable {
    public let path: String
    /// How long one command may take.
    public var timeout: Duration = .seconds(60)
    /// The dialect of the responses; nil for the agent's own. An agent that does not support switching ignores it.
    public var dialect: Dialect?

    public init(path: String) { self.path = path }

    /// Why a command failed.
    public enum Failure: Error, Hashable, Sendable, CustomStringConvertible {
        /// Nothing listens on the socket, or permission was denied.
        case unreachable(path: String, reason: String)
        /// The agent rejected the command, or failed to carry it out.
        case refused(String)
        /// The agent closed the connection, sent an invalid response, or timed out.
        case broken(String)

        public var description: String {
            switch self {
            case .unreachable(let path, let reason):
                "no agent answers on the admin socket \(path): \(reason); check that the agent is running with this configuration"
            case .refused(let message): message
            case .broken(let reason): "no valid response from the admin socket: \(reason)"
            }
        }
    }

    /// Sends one command and collects its answer.
    ///
    /// - Parameter log: receives the log lines of the answer, as they come.
    /// - Returns: the JSON documents of the answer, in order.
    public func send(
        _ command: AdminCommand, log: @escaping @Sendable (_ level: String, _ message: String) -> Void = { _, _ in }
    ) async throws(Failure) -> [JSONValue] {
        var documents: [JSONValue] = []
        for frame in try await frames(of: command, log: log) {
            switch frame {
            case .json(let document): documents.append(document)
            case .failure(let message, _): throw .refused(message)
            case .success, .log: continue
            }
        }
        return documents
    }

    /// Sends one command and returns all frames of its answer in their order, the last one included: unlike `send`, also the documents
    /// that come before a failure.
    ///
    /// - Throws: `unreachable` and `broken`.
    package func frames(
        of command: AdminCommand, log: @escaping @Sendable (_ level: String, _ message: String) -> Void = { _, _ in }
    ) async throws(Failure) -> [AdminResponse] {
        do {
            if let dialect {
                let frames = try await converse { connection -> [AdminResponse]? in
                    guard try exchange(.speak(dialect), over: connection, log: { _, _ in }).last == .success else { return nil }
                    return try exchange(command, over: connection, log: log)
                }
                if let frames { return frames }
            }
            // Use a new connection, because Corrosion closes the old one after an unknown command.
            return try await converse { try exchange(command, over: $0, log: log) }
        } catch {
            throw error as? Failure ?? .broken("\(error)")
        }
    }

    private func exchange(_ command: AdminCommand, over connection: AdminConnection, log: (String, String) -> Void) throws
        -> [AdminResponse]
    {
        let deadline = Instant.now + timeout
        try connection.ask(command)
        var frames: [AdminResponse] = []
        while let bytes = try connection.receive(until: deadline) {
            let frame = try AdminResponse(json: bytes)
            frames.append(frame)
            switch frame {
            case .success, .failure: return frames
            case .log(let level, let message): log(level, message)
            case .json: continue
            }
        }
        throw Failure.broken("the connection was closed before the response was complete")
    }

    /// Sends a command that is not an `AdminCommand`, and returns the one document of its answer.
    func ask(_ command: JSONValue) async throws(Failure) -> JSONValue {
        do {
            return try await converse { connection in
                try connection.send(command.json())
                guard let bytes = try connection.receive(until: .now + timeout) else {
                    throw Failure.broken("the connection was closed before the response was complete")
                }
                switch try AdminResponse(json: bytes) {
                case .json(let answer): return answer
                case .failure(let reason, _): throw Failure.refused(reason)
                case .log, .success: throw Failure.broken("it has no document")
                }
            }
        } catch {
            throw error as? Failure ?? .broken("\(error)")
        }
    }

    /// Whether the agent is too old to know a command. The command is sent, so it must be valid and change nothing.
    func lacks(_ command: JSONValue) async -> Bool {
        let response = try? await converse { connection in
            _ = try exchange(.speak(.patina), over: connection, log: { _, _ in })
            try connection.send(command.json())
            return try connection.receive(until: .now + timeout).map { try AdminResponse(json: $0) }
        }
        guard case .failure(_, let code)? = response else { return false }
        return code == nil || code == .badRequest
    }

    /// Whether any process accepts connections on the socket.
    public func isAnswered() async -> Bool { (try? await converse { _ in true }) ?? false }

    /// True only if nothing listens, as opposed to a denied permission or a full backlog. Never blocks.
    package var hasNoListener: Bool {
        do throws(SystemError) { close(try Sockets.connectNonBlocking(toUnix: path)) } catch {
            return error.code == ENOENT || error.code == ECONNREFUSED
        }
        return false
    }

    /// Connects and runs `body` on a thread of its own. Cancelling the task closes the connection.
    ///
    /// - Throws: `Failure.unreachable`, or what `body` throws.
    func converse<Result: Sendable>(_ body: @escaping @Sendable (AdminConnection) throws -> Result) async throws -> Result {
        let connection: AdminConnection
        do throws(SystemError) {
            let descriptor = try Sockets.connect(toUnix: path, timeout: timeout)
            Sockets.setTimeout(descriptor, nil)
            connection = AdminConnection(descriptor)
        } catch {
            throw Failure.unreachable(path: path, reason: error.reason)
        }
        return try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                startThread(named: "admin-client") { continuation.resume(with: Swift.Result { try body(connection) }) }
            }
        } onCancel: {
            connection.interrupt()
        }
    }
}
