import PatinaIO
import PatinaProtocol

extension AdminClient {
    /// Sends one command and returns all frames of its answer in their order, the last one included: unlike `send`, also the documents
    /// that come before a failure.
    ///
    /// - Throws: `unreachable` and `broken`.
    package func frames(of command: AdminCommand) async throws(Failure) -> [AdminResponse] {
        do {
            if let dialect {
                let frames = try await converse { [timeout] connection -> [AdminResponse]? in
                    guard try Self.frames(of: .speak(dialect), connection, timeout).last == .success else { return nil }
                    return try Self.frames(of: command, connection, timeout)
                }
                if let frames { return frames }
            }
            return try await converse { [timeout] in try Self.frames(of: command, $0, timeout) }
        } catch {
            throw error as? Failure ?? .broken("\(error)")
        }
    }

    private static func frames(of command: AdminCommand, _ connection: AdminConnection, _ timeout: Duration) throws -> [AdminResponse] {
        let deadline = Instant.now + timeout
        try connection.ask(command)
        var frames: [AdminResponse] = []
        while let bytes = try connection.receive(until: deadline) {
            let frame = try AdminResponse(json: bytes)
            frames.append(frame)
            switch frame {
            case .success, .failure: return frames
            case .json, .log: continue
            }
        }
        throw Failure.broken("the connection was closed before the answer was complete")
    }
}
