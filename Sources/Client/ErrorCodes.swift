import PatinaCore

/// An `AgentClientError` together with the code that the agent sent for it.
///
/// Programs match the cases of `AgentClientError`, so those cases cannot gain a payload for the code. A program that needs the code calls
/// through `withErrorCodes` instead, which throws this type.
public struct CodedError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The error that the same call throws without `withErrorCodes`.
    public let underlying: AgentClientError
    /// The agent's code, such as `.constraintFailed`. Nil if the error came from the client, a proxy, Corrosion or an older agent.
    public let code: ErrorCode?

    /// - Parameter code: the code of the last response. It does not apply if the call then ended for a local reason.
    init(_ underlying: AgentClientError, code: ErrorCode?) {
        self.underlying = underlying
        switch underlying {
        case .refused, .lost, .broken: self.code = code
        case .unreachable, .malformed, .misuse, .cancelled: self.code = nil
        }
    }

    public var description: String { underlying.description }
}

/// Runs transactions like `AgentClient`, but throws `CodedError`.
public struct CodedClient: Sendable {
    let client: AgentClient

    /// Runs one statement as a transaction.
    @discardableResult
    public func execute(
        _ sql: String, _ parameters: Statement.Parameters = .none, options: ExecuteOptions = ExecuteOptions()
    ) async throws(CodedError) -> TransactionReply {
        try await execute([Statement(sql, parameters)], options: options)
    }

    /// Runs the statements in one atomic transaction.
    @discardableResult
    public func execute(_ statements: [Statement], options: ExecuteOptions = ExecuteOptions()) async throws(CodedError) -> TransactionReply
    {
        var code: ErrorCode?
        do throws(AgentClientError) { return try await client.transact(statements, options, code: &code) } catch {
            throw CodedError(error, code: code)
        }
    }
}

/// Yields the elements of a query or a stream, but throws `CodedError`.
public struct CodedSequence<Base: AsyncSequence & Sendable>: AsyncSequence, Sendable
where Base.Failure == AgentClientError, Base.AsyncIterator: Sendable, Base.Element: Sendable {
    public typealias Element = Base.Element
    public typealias Failure = CodedError

    let base: Base
    /// Reads the code from an iterator that has just thrown.
    let code: @Sendable (Base.AsyncIterator) -> ErrorCode?

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(base: base.makeAsyncIterator(), code: code) }

    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        var base: Base.AsyncIterator
        let code: @Sendable (Base.AsyncIterator) -> ErrorCode?

        public mutating func next(isolation actor: isolated (any Actor)?) async throws(CodedError) -> Base.Element? {
            do throws(AgentClientError) { return try await base.next(isolation: actor) } catch { throw CodedError(error, code: code(base)) }
        }
    }
}

extension AgentClient {
    /// The same client, for transactions whose errors include the agent's code.
    public var withErrorCodes: CodedClient { CodedClient(client: self) }
}

extension RowQuery {
    /// The same rows, with errors that include the agent's code.
    public var withErrorCodes: CodedSequence<RowQuery> { CodedSequence(base: self) { $0.errorCode } }
}

extension EventStream {
    /// The same events, with errors that include the agent's code.
    public var withErrorCodes: CodedSequence<EventStream> { CodedSequence(base: self) { $0.errorCode } }
}
