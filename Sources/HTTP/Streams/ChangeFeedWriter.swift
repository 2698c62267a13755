import PatinaFeeds
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaWeb

/// Writes the response of `/v1/changes`, one JSON object per line:
///
/// ```json
/// {"position":4294967296}
/// {"change":{"id":4294967297,"commit":4294967297,"table":"apps","type":"update","key":[1],"old":{…},"new":{…},"actor":"…","version":7}}
/// ```
///
/// `Sendable` is unchecked because the calls to a `ChangeFeedSink` are serialized.
final class ChangeFeedWriter: ChangeFeedSink, @unchecked Sendable {
    private let exchange: Exchange
    private let slot: ConcurrencyLimit.Slot
    private let heartbeat: Heartbeat
    private let inlineCodes: Bool
    /// The tables whose changes are sent. Empty means all tables.
    private let tables: BytewiseSet
    /// The number of batches with no change for this client since it last received a position.
    private var silentGroups = 0
    /// A subscriber to a quiet table receives the position at least this often, so that it can resume from there.
    private static let silentGroupsMaximum = 16

    init(to exchange: Exchange, tables: BytewiseSet, slot: ConcurrencyLimit.Slot, heartbeat: Heartbeat, inlineCodes: Bool) {
        self.heartbeat = heartbeat
        self.inlineCodes = inlineCodes
        self.exchange = exchange
        self.tables = tables
        self.slot = slot
    }

    func open() {
        slot.leave()
        heartbeat.begin(exchange)
    }

    func refuse(_ refusal: SubscriptionRefusal) {
        slot.leave()
        guard case .query(let reason, let code) = refusal else { return exchange.respond(.refusal(refusal)) }
        // Corrosion has no such route, so the body has always carried the code.
        var body = JSONWriter()
        body.error(reason, code: code)
        body.raw("\n")
        exchange.respond(.json(400, body.take()).withErrorCode(code))
    }

    func send(_ part: ChangeFeedPart, resume: @escaping @Sendable () -> Void) -> RowSinkState {
        var lines = JSONWriter()
        switch part {
        case .position(let id):
            lines.raw("{\"position\":")
            lines.integer(id)
            lines.raw("}\n")
        case .changes(let events):
            // A client can recognise the end of a commit only by a change that it receives.
            let end = events.last?.id == events.last?.commit ? events.last { isWanted($0.table.name) }?.id : nil
            for var event in events where isWanted(event.table.name) {
                event.commit = end ?? event.commit
                Self.write(event, to: &lines)
            }
            silentGroups = lines.count > 0 ? 0 : silentGroups + 1
            if silentGroups >= Self.silentGroupsMaximum, let last = events.last {
                silentGroups = 0
                lines.raw("{\"position\":")
                lines.integer(last.commit)
                lines.raw("}\n")
            }
        case .missing(let names, let id):
            let wanted = names.filter(isWanted)
            guard !wanted.isEmpty else { return .ready }
            lines.raw("{\"missing\":{\"id\":")
            lines.integer(id)
            lines.raw(",\"tables\":")
            lines.strings(wanted)
            lines.raw("}}\n")
        }
        guard lines.count > 0 else { return .ready }
        return exchange.write(lines.take(), resume: resume)
    }

    func end(_ reason: SubscriptionEnd) { exchange.end(reason, inlineCodes: inlineCodes) }

    /// Internal tables are left out unless the client names them.
    private func isWanted(_ table: String) -> Bool { tables.isEmpty ? !table.hasPrefix("__") : tables.contains(table) }

    private static func write(_ event: RowChangeEvent, to lines: inout JSONWriter) {
        lines.raw("{\"change\":{\"id\":")
        lines.integer(event.id)
        lines.raw(",\"commit\":")
        lines.integer(event.commit)
        lines.raw(",\"table\":")
        lines.string(event.table.name)
        lines.raw(event.before == nil ? ",\"type\":\"insert\"" : event.after == nil ? ",\"type\":\"delete\"" : ",\"type\":\"update\"")
        lines.raw(",\"key\":")
        let row = event.before ?? event.after ?? []
        lines.array(event.table.key) { $0.value(row[$1]) }
        for (name, values) in [("old", event.before), ("new", event.after)] {
            lines.raw(",")
            lines.string(name)
            lines.raw(":")
            guard let values else {
                lines.null()
                continue
            }
            lines.raw("{")
            for (offset, column) in event.table.columns.enumerated() {
                if offset > 0 { lines.raw(",") }
                lines.string(column)
                lines.raw(":")
                lines.value(values[offset])
            }
            lines.raw("}")
        }
        if let origin = event.origin {
            lines.raw(",\"actor\":")
            lines.actor(origin.actor)
            lines.raw(",\"version\":")
            lines.integer(origin.version)
        }
        lines.raw("}}\n")
    }
}
