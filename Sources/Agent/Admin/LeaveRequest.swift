import PatinaIO
import PatinaJSON
import PatinaProtocol

/// The admin command `"Leave"`, which stops the agent and takes its instances out at once.
///
/// It is not a case of `AdminCommand`, because existing code switches exhaustively over that enum.
package enum LeaveRequest {
    private static let frame = JSONValue.string("Leave")
    /// The first frame of the response. The last one follows the handover.
    static let accepted = AdminResponse.json(.members(("leaving", .boolean(true))))
    /// How long the exit is awaited after the handover. A program that embeds an agent may keep running.
    private static let exitTimeout = Duration.seconds(5)

    static func isAsked(by json: [UInt8]) -> Bool { json.count < 64 && (try? JSONValue(json: json)) == frame }

    /// Returns when the agent has exited, which its own shutdown timeout bounds.
    ///
    /// - Throws: also if no permanent member has confirmed the agent's writes.
    package static func send(to socket: String) async throws {
        let client = AdminClient(path: socket)
        try await client.converse { connection in
            func receive(until deadline: Instant?) throws -> AdminResponse? {
                try connection.receive(until: deadline).map { try AdminResponse(json: $0) }
            }
            try connection.send(frame.json())
            if case .failure(let reason, _)? = try receive(until: .now + client.timeout) { throw AdminClient.Failure.refused(reason) }
            guard let result = try receive(until: nil) else {
                throw AdminClient.Failure.refused(
                    "the agent ended before it had handed over its writes: keep its database, and see its log")
            }
            _ = try? receive(until: .now + exitTimeout)
            if case .failure(let reason, _) = result { throw AdminClient.Failure.refused(reason) }
        }
    }
}
