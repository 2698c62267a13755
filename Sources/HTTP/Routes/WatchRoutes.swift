import PatinaAccess
import PatinaProtocol
import PatinaWeb
import Synchronization

/// The open watches, by their ids, which cannot be guessed.
final class WatchRegistry: Sendable {
    private typealias Entry = (watch: any SnapshotWatch, stream: Exchange)

    /// Nil after `close`.
    private let entries = Mutex<[String: Entry]?>([:])

    subscript(id: String) -> (any SnapshotWatch)? { entries.withLock { $0?[id]?.watch } }

    /// Returns the new id, or nil if no more watches are accepted.
    func add(_ watch: any SnapshotWatch, _ stream: Exchange, limit: Int) -> String? {
        let id = (0..<2).map { _ in String(UInt64.random(in: (1 << 60)...UInt64.max), radix: 16) }.joined()
        return entries.withLock { entries -> String? in
            guard let count = entries?.count, count < limit else { return nil }
            entries?[id] = (watch, stream)
            return id
        }
    }

    func remove(_ id: String) { _ = entries.withLock { $0?.removeValue(forKey: id) }?.watch.endSnapshot() }

    /// Ends all watches, whose streams would otherwise delay a shutdown.
    func close() {
        guard let open = entries.withLock({ $0.take() }) else { return }
        for entry in open.values {
            entry.watch.endSnapshot()
            entry.stream.abort()
        }
    }
}

/// `POST /v1/watches` and `POST /v1/watches/{id}`.
extension APIHandler {
    func handleNewWatch(_ call: Route.Call) throws {
        let (exchange, heartbeat) = (call.exchange, try Heartbeat(call.query))
        let watch = sql(for: call).makeWatch { _ = exchange.write(Array("{\"changed\":true}\n".utf8)) { _ in } }
        guard let watch else { return exchange.respond(.empty(404)) }
        guard let id = watches.add(watch, exchange, limit: limits.watches) else { return exchange.respond(.overloaded) }
        heartbeat.begin(exchange, fields: [HeaderField("patina-watch", id)])
        _ = exchange.write([]) { _ in }
        exchange.onGone { [watches] in watches.remove(id) }
    }

    func handleSnapshotEnd(_ call: Route.Call) {
        guard let watch = watches[call.name] else { return call.exchange.respond(.unknownWatch) }
        call.exchange.respond(.json(200, Array("{\"complete\":\(watch.endSnapshot())}".utf8)))
    }
}

extension Response {
    /// Temporary, because the agent may just have restarted.
    static var unknownWatch: Response {
        .error(503, "the watch has ended, or belongs to another agent: open a new one", code: .notFound)
    }
}
