import PatinaCore
import PatinaIO

extension AgentClientError {
    /// The code that the agent sent with this error, such as `.constraintFailed`.
    ///
    /// Nil if the error did not come from an agent, or came from Corrosion or an older agent. Read it when you catch the error: the process
    /// keeps the codes of at least its last 4,096 distinct errors.
    public var code: ErrorCode? { RecentErrorCodes.shared.withLock { $0.newer[self] ?? $0.older[self] } }

    /// Records the agent's code for this error, and returns the error.
    func with(_ code: ErrorCode?) -> AgentClientError {
        if let code { RecentErrorCodes.shared.withLock { $0.record(code, for: self) } }
        return self
    }
}

/// The codes of recent errors. Programs match the cases of `AgentClientError`, so the cases cannot gain a payload for the code.
///
/// An error value holds the request, the status and the agent's message, which together determine the code. It can therefore be the key.
private struct RecentErrorCodes {
    static let shared = Monitor(RecentErrorCodes())
    private static let generationSize = 4_096

    private(set) var newer: [AgentClientError: ErrorCode] = [:]
    private(set) var older: [AgentClientError: ErrorCode] = [:]

    mutating func record(_ code: ErrorCode, for error: AgentClientError) {
        if newer.count == Self.generationSize { (older, newer) = (newer, [:]) }
        newer[error] = code
    }
}
