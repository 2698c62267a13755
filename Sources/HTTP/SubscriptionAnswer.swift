import PatinaFeeds
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaWeb

/// Writes what a client of a subscription gets: lines of JSON, or the same lines as Server-Sent Events for browsers.
///
/// ```json
/// {"columns":["name"]}
/// {"row":[1,["x"]]}
/// {"eoq":{"time":0.001,"change_id":0}}
/// {"change":["insert",2,["y"],1]}
/// ```
///
/// Unchecked because the calls of a `SubscriptionSink` come one after the other.
final class SubscriptionAnswer: SubscriptionSink, @unchecked Sendable {
    private let exchange: Exchange
    private let form: OnceEncoded.Form
    private let place: ConcurrencyLimit.Place
    private let batchBytes: Int
    private let comesBack: Bool
    private let heartbeat: Heartbeat
    private let inlineCodes: Bool
    private var id: SubscriptionID?
    /// Rows that are not sent yet.
    private var waiting = JSONWriter()

    /// - Parameters:
    ///   - batchBytes: rows are sent in pieces of about this size.
    ///   - place: of the request, until it is known to be good.
    ///   - comesBack: a browser asks, which would take a refusal that is only for now for one that is for good.
    init(
        to exchange: Exchange, as form: OnceEncoded.Form, batchBytes: Int, place: ConcurrencyLimit.Place, comesBack: Bool = false,
        heartbeat: Heartbeat = Heartbeat(), inlineCodes: Bool = false
    ) {
        self.heartbeat = heartbeat
        self.inlineCodes = inlineCodes
        self.exchange = exchange
        self.form = form
        self.batchBytes = batchBytes
        self.place = place
        self.comesBack = comesBack
    }

    func open(_ id: SubscriptionID, hash: UInt64) {
        place.leave()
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
                signOfLife: .ofEvents)
        }
        // A client that goes on where it was may have to wait long for the first line, but not for the answer's head.
        _ = exchange.write([]) { _ in }
    }

    func refuse(_ refusal: SubscriptionRefusal) {
        place.leave()
        let response = Response.refusal(refusal)
        exchange.respond(comesBack && response.head.status >= 500 ? .comeBack(refusal.description, code: refusal.code) : response)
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
        case .changes(let changes): return exchange.write(changes.encodings.bytes(as: form) { encode(changes) }, resume: resume)
        }
    }

    func end(_ reason: SubscriptionEnd) {
        switch reason {
        // Broken off, so that clients know that more would have come.
        case .interrupted: exchange.abort()
        case .failed(let reason, let code):
            // A browser forgets the last change with this, and begins anew when it comes back.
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

    /// - Parameter change: the last one that a client has seen with this line.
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

/// Writes which rows of a table change: `{"notify":["update",[1]]}`.
///
/// Unchecked because the calls of a `TableSink` come one after the other.
final class UpdatesAnswer: TableSink, @unchecked Sendable {
    private let exchange: Exchange
    private let place: ConcurrencyLimit.Place
    private let heartbeat: Heartbeat
    private let inlineCodes: Bool

    init(to exchange: Exchange, place: ConcurrencyLimit.Place, heartbeat: Heartbeat, inlineCodes: Bool) {
        self.heartbeat = heartbeat
        self.inlineCodes = inlineCodes
        self.exchange = exchange
        self.place = place
    }

    func open(_ id: SubscriptionID) {
        place.leave()
        heartbeat.begin(exchange, fields: [HeaderField("corro-query-id", id.description)])
        _ = exchange.write([]) { _ in }
    }

    func refuse(_ refusal: SubscriptionRefusal) {
        place.leave()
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
    /// Ends a stream of lines that has begun.
    func end(_ reason: SubscriptionEnd, inlineCodes: Bool) {
        switch reason {
        // Broken off, so that clients know that more would have come.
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
    /// Ends with a line break: Corrosion's client drops the last byte of a line that has none.
    static func refusal(_ refusal: SubscriptionRefusal) -> Response {
        let status =
            switch refusal {
            case .query, .nothingToResume: 400
            case .forbidden: 403
            case .unknown: 404
            case .overloaded, .unavailable: 503
            case .storage: 500
            }
        let body = JSONValue.members(("error", .string(refusal.description))).json() + [UInt8(ascii: "\n")]
        return json(status, body).withErrorCode(refusal.code)
    }
}
