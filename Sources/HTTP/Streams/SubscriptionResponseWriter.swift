import PatinaFeeds
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaWeb

/// Writes a subscription's stream as JSON lines, or as Server-Sent Events for browsers.
///
/// ```json
/// {"columns":["name"]}
/// {"row":[1,["x"]]}
/// {"eoq":{"time":0.001,"change_id":0}}
/// {"change":["insert",2,["y"],1]}
/// ```
///
/// `Sendable` is unchecked because the calls to a `SubscriptionSink` are serialized.
final class SubscriptionResponseWriter: SubscriptionSink, @unchecked Sendable {
    private let exchange: Exchange
    private let form: EncodingCache.Form
    private let slot: ConcurrencyLimit.Slot
    private let batchBytes: Int
    private let isEventSource: Bool
    private let heartbeat: Heartbeat
    private let inlineCodes: Bool
    private let marksBatches: Bool
    private var id: SubscriptionID?
    /// Rows that have not been sent yet.
    private var waiting = JSONWriter()

    /// - Parameters:
    ///   - batchBytes: the approximate size of each chunk of rows.
    ///   - slot: held until the subscription is accepted or refused.
    ///   - isEventSource: the client is a browser's `EventSource`, which would treat a temporary error status as permanent.
    ///   - marksBatches: `{"batch_end":7}` precedes changes that must be applied together with those up to that id.
    init(
        to exchange: Exchange, as form: EncodingCache.Form, batchBytes: Int, slot: ConcurrencyLimit.Slot, isEventSource: Bool = false,
        heartbeat: Heartbeat = Heartbeat(), inlineCodes: Bool = false, marksBatches: Bool = false
    ) {
        self.marksBatches = marksBatches
        self.heartbeat = heartbeat
        self.inlineCodes = inlineCodes
        self.exchange = exchange
        self.form = form
        self.batchBytes = batchBytes
        self.slot = slot
        self.isEventSource = isEventSource
    }

    func open(_ id: SubscriptionID, hash: UInt64) {
        slot.leave()
        self.id = id
        let digits = String(hash, radix: 16)
        let own = [
            HeaderField("corro-query-id", id.description),
            HeaderField("corro-query-hash", String(repeating: "0", count: 16 - digits.count) + digits),
        ]
        switch form {
        case .lines: heartbeat.begin(exchange, fields: own)
        case .serverSentEvents:
            exchange.begin(
                status: 200, contentType: "text/event-stream", fields: own + [.unbuffered, HeaderField("cache-control", "no-store")],
                keepAlive: .ofEvents)
        }
        // Flushes the headers, because a resuming client may wait a long time for its first line.
        _ = exchange.write([]) { _ in }
    }

    func refuse(_ refusal: SubscriptionRefusal) {
        slot.leave()
        let response = Response.refusal(refusal)
        exchange.respond(isEventSource && response.head.status >= 500 ? .retryEvent(refusal.description, code: refusal.code) : response)
    }

    func send(_ part: SubscriptionPart, resume: @escaping @Sendable () -> Void) -> RowSinkState {
        switch part {
        case .columns(let names):
            line(nil) { line in
                line.raw("{\"columns\":")
                line.strings(names)
                line.raw("}")
            }
            return .ready
        case .rows(let rows):
            for row in rows {
                line(nil) { line in
                    line.raw("{\"row\":[")
                    line.integer(row.id)
                    line.raw(",")
                    line.values(encoded: row.cells)
                    line.raw("]}")
                }
            }
            return waiting.count < batchBytes ? .ready : exchange.write(waiting.take(), resume: resume)
        case .endOfRows(let time, let lastChange):
            line(lastChange) { line in
                line.raw("{\"eoq\":{\"time\":")
                line.seconds(time)
                line.raw(",\"change_id\":")
                line.integer(lastChange)
                line.raw("}}")
            }
            return exchange.write(waiting.take(), resume: resume)
        case .changes(let changes):
            let bytes = changes.encodings.bytes(as: form) { encode(changes) }
            guard marksBatches, changes.first < changes.batchEnd else { return exchange.write(bytes, resume: resume) }
            line(nil) { $0.plain("{\"batch_end\":\(changes.batchEnd)}") }
            return exchange.write(waiting.take() + bytes, resume: resume)
        }
    }

    func end(_ reason: SubscriptionEnd) {
        switch reason {
        // Aborting tells the client that the stream is incomplete.
        case .interrupted: exchange.abort()
        case .failed(let reason, let code):
            // An empty id makes the browser forget its position, so it starts over when it reconnects.
            if form == .serverSentEvents { waiting.raw("id:\n") }
            line(nil) { $0.error(reason, code: inlineCodes ? code : nil) }
            _ = exchange.write(waiting.take()) { _ in }
            exchange.finish()
        }
    }

    private func encode(_ changes: SubscriptionChanges) -> [UInt8] {
        for change in changes.changes {
            line(change.id) { line in
                line.raw("{\"change\":[")
                switch change.kind {
                case .insert: line.raw("\"insert\",")
                case .update: line.raw("\"update\",")
                case .delete: line.raw("\"delete\",")
                }
                line.integer(change.row.id)
                line.raw(",")
                line.values(encoded: change.row.cells)
                line.raw(",")
                line.integer(change.id)
                line.raw("]}")
            }
        }
        return waiting.take()
    }

    /// - Parameter change: the client's position after this line.
    private func line(_ change: UInt64?, _ body: (inout JSONWriter) -> Void) {
        switch form {
        case .lines:
            body(&waiting)
            waiting.raw("\n")
        case .serverSentEvents:
            if let change, let id {
                waiting.raw("id: ")
                waiting.plain("\(id)/\(change)")
                waiting.raw("\n")
            }
            waiting.raw("data: ")
            body(&waiting)
            waiting.raw("\n\n")
        }
    }
}

/// Writes the response of `/v1/updates/{table}`: the keys of changed rows, as in `{"notify":["update",[1]]}`.
///
/// `Sendable` is unchecked because the calls to a `TableSink` are serialized.
final class TableUpdatesWriter: TableSink, @unchecked Sendable {
    private let exchange: Exchange
    private let slot: ConcurrencyLimit.Slot
    private let heartbeat: Heartbeat
    private let inlineCodes: Bool

    init(to exchange: Exchange, slot: ConcurrencyLimit.Slot, heartbeat: Heartbeat, inlineCodes: Bool) {
        self.heartbeat = heartbeat
        self.inlineCodes = inlineCodes
        self.exchange = exchange
        self.slot = slot
    }

    func open(_ id: SubscriptionID) {
        slot.leave()
        heartbeat.begin(exchange, fields: [HeaderField("corro-query-id", id.description)])
        _ = exchange.write([]) { _ in }
    }

    func refuse(_ refusal: SubscriptionRefusal) {
        slot.leave()
        exchange.respond(.refusal(refusal))
    }

    func send(_ changes: [ChangedKey], resume: @escaping @Sendable () -> Void) -> RowSinkState {
        var lines = JSONWriter(capacity: 40 * changes.count)
        for change in changes {
            lines.raw(change.isDeleted ? "{\"notify\":[\"delete\"," : "{\"notify\":[\"update\",")
            lines.array(change.key) { $0.value($1) }
            lines.raw("]}\n")
        }
        return exchange.write(lines.take(), resume: resume)
    }

    func end(_ reason: SubscriptionEnd) { exchange.end(reason, inlineCodes: inlineCodes) }
}

extension Exchange {
    /// Ends a stream of JSON lines that has started.
    func end(_ reason: SubscriptionEnd, inlineCodes: Bool) {
        switch reason {
        // Aborting tells the client that the stream is incomplete.
        case .interrupted: abort()
        case .failed(let reason, let code):
            var line = JSONWriter()
            line.error(reason, code: inlineCodes ? code : nil)
            line.raw("\n")
            _ = write(line.take()) { _ in }
            finish()
        }
    }
}

extension Response {
    /// The body ends with a newline, because Corrosion's client drops the last byte of a line without one.
    static func refusal(_ refusal: SubscriptionRefusal) -> Response {
        let status =
            switch refusal {
            case .unknown, .query(_, .notFound): 404
            case .query, .nothingToResume: 400
            case .forbidden: 403
            case .overloaded, .unavailable: 503
            case .storage: 500
            }
        let body = JSONValue.members(("error", .string(refusal.description))).json() + [UInt8(ascii: "\n")]
        return json(status, body).withErrorCode(refusal.code)
    }
}
