import PatinaCore
import PatinaWeb

/// The rows of a query. Each iteration sends the query, and leaving the loop early cancels it.
///
/// A temporary failure before the first row is retried, at the next agent if there is one.
public struct RowQuery: AsyncSequence, Sendable {
    public typealias Element = ResultRow
    public typealias Failure = AgentClientError

    let client: AgentClient
    let statement: Statement
    let timeout: Duration?
    /// The transactions that the query must see.
    var after: [String] = []

    /// Streams the rows at the caller's pace.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(query: self) }

    public func all() async throws(AgentClientError) -> [ResultRow] {
        var rows: [ResultRow] = []
        for try await row in self { rows.append(row) }
        return rows
    }

    /// All rows, each decoded into a type whose properties are named like the columns.
    public func all<T: Decodable>(as type: T.Type) async throws(AgentClientError) -> [T] {
        var rows: [T] = []
        for try await row in self { rows.append(try row.decode(type)) }
        return rows
    }

    /// All rows and the column names, which are present even if there are no rows.
    public func table() async throws(AgentClientError) -> (columns: [String], rows: [ResultRow]) {
        do throws(CodedError) { return try await table(limit: .max) } catch { throw error.underlying }
    }

    /// The column names and the first rows, with errors that include the agent's code.
    package func table(limit: Int) async throws(CodedError) -> (columns: [String], rows: [ResultRow]) {
        var (iterator, rows) = (makeAsyncIterator(), [ResultRow]())
        do throws(AgentClientError) {
            while rows.count < limit, let row = try await iterator.next(isolation: nil) { rows.append(row) }
        } catch {
            throw CodedError(error, code: iterator.errorCode)
        }
        return (iterator.reader.columns ?? [], rows)
    }

    /// The first row; nil when there is none.
    public func first() async throws(AgentClientError) -> ResultRow? {
        for try await row in self { return row }
        return nil
    }

    /// The first row, decoded into your own type or as a single value: `first(as: Int.self)`.
    public func first<T: Decodable>(as type: T.Type) async throws(AgentClientError) -> T? { try await first()?.decode(type) }

    /// The only row. Throws `misuse` when there is none, or more than one.
    public func one() async throws(AgentClientError) -> ResultRow {
        var only: ResultRow?
        for try await row in self {
            guard only == nil else { throw .misuse("the query gave more than one row where one was expected") }
            only = row
        }
        guard let only else { throw .misuse("the query gave no row where one was expected") }
        return only
    }

    /// The only row, decoded into your own type or as a single value: `one(as: Int.self)`.
    public func one<T: Decodable>(as type: T.Type) async throws(AgentClientError) -> T { try await one().decode(type) }

    /// How long the agent may be silent. It may first wait for `after` for as long as it may take for a row.
    private var timeLimit: Duration {
        guard let timeout, timeout > .zero else { return client.timeout }
        return timeout * (after.isEmpty ? 1 : 2) + AgentRequest.grace
    }

    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        private let query: RowQuery
        private var answer: (response: AsyncResponse, place: String)?
        fileprivate var reader = RowReader()
        private var hasBegun = false
        private var lines: ArraySlice<[UInt8]> = []
        private var isOver = false
        /// The agent's code for the error that `next` has thrown.
        private(set) var errorCode: ErrorCode?

        fileprivate init(query: RowQuery) { self.query = query }

        /// The next row, or nil after the last. Throws if the response ends early.
        public mutating func next(isolation actor: isolated (any Actor)?) async throws(AgentClientError) -> ResultRow? {
            guard !isOver else { return nil }
            do throws(AgentClientError) {
                if let row = hasBegun ? try await nextRow() : try await first() { return row }
            } catch {
                errorCode = reader.errorCode ?? errorCode
                end()
                throw error
            }
            end()
            return nil
        }

        private mutating func end() {
            isOver = true
            answer = nil
        }

        private mutating func first() async throws(AgentClientError) -> ResultRow? {
            hasBegun = true
            let (client, timeLimit) = (query.client, query.timeLimit)
            let request = try AgentRequest.query(query.statement, timeout: query.timeout, after: query.after, blobs: .base64)
            var attempts = RetryState(client, retries: client.retries, timeLimit: timeLimit)
            while true {
                do throws(AgentClientError) {
                    answer = try await client.open(request, at: attempts.agent, timeLimit: timeLimit, code: &errorCode)
                    // The agent stops sending keep-alives after an hour.
                    if query.timeout == .zero { answer?.response.limitSilence(to: nil) }
                    let row = try await nextRow()
                    client.agents.prefer(attempts.agent)
                    return row
                } catch {
                    errorCode = reader.errorCode ?? errorCode
                    (answer, reader, lines) = (nil, RowReader(), [])
                    guard try await attempts.waitForRetry(after: error) else { throw error }
                }
            }
        }

        private mutating func nextRow() async throws(AgentClientError) -> ResultRow? {
            while !reader.isComplete, let (response, place) = answer {
                if lines.isEmpty { lines = try await response.lines(place)?[...] ?? [] }
                if let values = try reader.read(lines.popFirst(), place) { return ResultRow(columns: reader.columns ?? [], values: values) }
            }
            return nil
        }
    }
}
