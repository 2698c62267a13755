import PatinaJSON

/// The admin command `"Leave"`, which stops the agent and takes its instances out at once.
///
/// It is not a case of `AdminCommand`, because existing code switches exhaustively over that enum.
package enum LeaveRequest {
    private static let frame = JSONValue.string("Leave")

    static func isAsked(by json: [UInt8]) -> Bool { json.count < 64 && (try? JSONValue(json: json)) == frame }

    /// Returns when the agent has begun to stop.
    package static func send(to socket: String) async throws { _ = try await AdminClient(path: socket).ask(frame) }
}

extension AdminService {
    func leave() async -> [AdminResponse] {
        guard let registry else { return [.failure("this agent cannot be stopped by a command", code: .unavailable)] }
        await registry.leaveCluster()
        return [.json(.members(("leaving", .boolean(true)))), .success]
    }
}
