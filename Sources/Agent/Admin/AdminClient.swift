import Glibc
import PatinaIO
import PatinaJSON
import PatinaProtocol

/// Asks an agent over its admin socket.
public struct AdminClient: Sendable {
    public let path: String
    /// How long one command may take.
    public var timeout: Duration = .seconds(60)
    /// The dialect in which the answers are wanted; nil: the agent's own. An agent that cannot be asked for one answers as it does.
    public var dialect: Dialect?

    public init(path: String) { self.path = path }

    /// Why there is no answer.
    public enum Failure: Error, Hashable, Sendable, CustomStringConvertible {
        /// Nobody listens there, or may not be asked.
        case unreachable(path: String, reason: String)
        /// The agent refused the command, or could not carry it out.
        case refused(String)
        /// The agent closed the connection, said something that is no answer, or took too long.
        case broken(String)

        public var description: String {
            switch self {
            case .unreachable(let path, let reason): "no agent answers on the admin socket \(path): \(reason)"
            case .refused(let message): message
            case .broken(let reason): "the admin socket gave no answer: \(reason)"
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
            case .failure(let message): throw .refused(message)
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
            // On a new connection: Corrosion closes one on which it was asked what it does not know.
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
        throw Failure.broken("the connection was closed before the answer was complete")
    }

    /// True when somebody accepts connections on the socket, whatever they would answer.
    public func isAnswered() async -> Bool { (try? await converse { _ in true }) ?? false }

    /// True when nobody listens, unlike where somebody does who may not be asked or takes no connections. Never waits.
    package var hasNoListener: Bool {
        do throws(SystemError) { close(try Sockets.connectNonBlocking(toUnix: path)) } catch {
            return error.code == ENOENT || error.code == ECONNREFUSED
        }
        return false
    }

    /// Connects, and does all that may wait on a thread. Cancelling the task ends the connection.
    ///
    /// - Throws: `Failure.unreachable`, and what `body` throws.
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
