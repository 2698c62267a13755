import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaTracing
import PatinaWeb

/// Writes the result of a query as JSON lines and sends it from the reader thread.
///
/// A result that fits in one batch is sent as a complete response. A larger one is streamed at the client's pace.
///
/// ```json
/// {"columns":["a","b"]}
/// {"row":[1,["x",2]]}
/// {"eoq":{"time":0.001}}
/// ```
///
/// `Sendable` is unchecked because the calls to a `RowSink` are serialized.
final class QueryResponseWriter: RowSink, @unchecked Sendable {
    private static let contentType: StaticString = "application/x-ndjson"

    private let exchange: Exchange
    private let batchBytes: Int
    private let limit: ConcurrencyLimit
    private let inlineCodes: Bool
    private let span: ActiveSpan?
    private let started = ContinuousClock.now
    @exclusivity(unchecked) private var lines: RowWriter
    @exclusivity(unchecked) private var rows: Int64 = 0
    private var isOpen = false
    @exclusivity(unchecked) private var isStream = false

    /// - Parameter limit: the query holds a slot here until it is prepared. A long response does not keep the slot.
    init(
        to exchange: Exchange, batchBytes: Int, limit: ConcurrencyLimit, blobs: BlobForm, inlineCodes: Bool = false, span: ActiveSpan? = nil
    ) {
        self.inlineCodes = inlineCodes
        self.span = span
        self.exchange = exchange
        self.batchBytes = batchBytes
        self.limit = limit
        lines = RowWriter()
        lines.blobs = blobs
    }

    func open(columns: [String]) {
        isOpen = true
        limit.leave()
        lines.line { line in
            line.raw("{\"columns\":")
            line.strings(columns)
            line.raw("}\n")
        }
    }

    func append(_ row: UnsafeBufferPointer<Cell>) -> Bool {
        rows += 1
        lines.append(row: row, number: rows)
        return lines.count >= (isStream ? laterBytes : batchBytes)
    }

    /// The size of chunks after the first. Doubling it halves the system calls and client wake-ups. It is slightly less than double, so
    /// that a chunk and its last row fit the buffer that the first chunk allocated.
    private var laterBytes: Int { 2 * batchBytes - batchBytes / 64 }

    func flush(resume: @escaping @Sendable () -> Void) -> RowSinkState {
        beginStream()
        return exchange.write(lines.take(), resume: resume)
    }

    func close(_ error: StoreError?) {
        guard isOpen else {
            limit.leave()
            return exchange.respond(refusal(error ?? .interrupted))
        }
        // Nothing has been sent yet, so the status can still tell the client to retry.
        if !isStream, let error, error.isOverload { return exchange.respond(refusal(error)) }
        lines.line { line in
            if let error {
                span?.fail(error.code.rawValue)
                line.error(error.description, code: inlineCodes ? error.code : nil)
                line.raw("\n")
            } else {
                line.raw("{\"eoq\":{\"time\":")
                line.seconds(started.duration(to: .now))
                line.raw("}}\n")
            }
        }
        if isStream {
            _ = exchange.write(lines.take()) { _ in }
            exchange.finish()
        } else {
            exchange.respond(status: 200, contentType: Self.contentType, body: lines.take())
        }
    }

    private func beginStream() {
        guard !isStream else { return }
        isStream = true
        exchange.begin(status: 200, contentType: Self.contentType, fields: [.unbuffered], keepAlive: .ofLines)
    }

    /// The response for a statement that failed before its first row.
    private func refusal(_ error: StoreError) -> Response {
        let status =
            switch error {
            case .sqlite where error.isForbidden: 403
            // SQLite rejected the statement itself, before it ran.
            case .sqlite, .notReadOnly, .statementRefused: error.isFatal || error.isOutOfSpace ? 500 : 400
            case .busy, .closed: 503
            case .parameter, .schema, .refusedSchema, .corrupt, .tooLarge, .interrupted: 500
            }
        return .error(status, error.description, code: error.code)
    }
}

extension Exchange {
    /// Sends a chunk of a stream. The result says whether the next chunk may follow at once or only after `resume`.
    func write(_ bytes: [UInt8], resume: @escaping @Sendable () -> Void) -> RowSinkState {
        switch write(bytes, whenWanted: { _ in resume() }) {
        case .wanted: .ready
        case .gone: .gone
        case nil: .full
        }
    }
}
