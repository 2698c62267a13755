import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaWeb

/// Writes the rows of a query as lines of JSON, on the thread that reads them, and sends them to the client.
///
/// What fits one batch is a whole answer. More is a stream, which goes as fast as the client takes it.
///
/// ```json
/// {"columns":["a","b"]}
/// {"row":[1,["x",2]]}
/// {"eoq":{"time":0.001}}
/// ```
///
/// Unchecked because the calls of a `RowSink` come one after the other.
final class RowAnswer: RowSink, @unchecked Sendable {
    private static let contentType: StaticString = "application/x-ndjson"

    private let exchange: Exchange
    private let batchBytes: Int
    private let limit: ConcurrencyLimit
    private let inlineCodes: Bool
    private let started = ContinuousClock.now
    @exclusivity(unchecked) private var lines: RowWriter
    @exclusivity(unchecked) private var rows: Int64 = 0
    private var isOpen = false
    @exclusivity(unchecked) private var isStream = false

    /// - Parameter limit: where the query has a place, which it gives back once it is known to be good: a long answer does not keep one.
    init(to exchange: Exchange, batchBytes: Int, limit: ConcurrencyLimit, blobs: BlobForm, inlineCodes: Bool = false) {
        self.inlineCodes = inlineCodes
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

    /// Of the pieces behind the first: half as many calls of the system, and wakings of the client. A little less than twice the first, so
    /// that with their last row they fit the memory that the first has made the writer take.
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
        // Nothing was sent yet, so the status can still say that another try may help.
        if !isStream, let error, error.isOverload { return exchange.respond(refusal(error)) }
        lines.line { line in
            if let error {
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
        exchange.begin(status: 200, contentType: Self.contentType, fields: [.unbuffered], signOfLife: .ofLines)
    }

    /// The statement did not get as far as its first row.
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
    /// Sends a piece of a stream, and says whether the next may follow at once or after `resume`.
    func write(_ bytes: [UInt8], resume: @escaping @Sendable () -> Void) -> RowSinkState {
        switch write(bytes, whenWanted: { _ in resume() }) {
        case .wanted: .ready
        case .gone: .gone
        case nil: .full
        }
    }
}
