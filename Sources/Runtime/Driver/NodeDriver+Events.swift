import PatinaProtocol
import PatinaStore

extension NodeDriver {
    /// Rows that were there before became local versions: the first ones are broadcast, and peers ask for the rest.
    func adopted(_ rows: AdoptedRows) {
        var rest = rows.chunks[...]
        while let id = rest.first?.id {
            let pieces = rest.prefix { $0.id.version == id.version }
            transactionCommitted(Array(pieces))
            rest = rest.dropFirst(pieces.count)
            if rest.isEmpty, id.version < rows.versions.upperBound {
                storeUpdated(StoreUpdate(changes: [.completed(id.actor, versions: (id.version + 1)...rows.versions.upperBound)]))
            }
        }
    }

    /// What the transport says.
    func arrived(_ event: Event) {
        switch event {
        case .datagramReceived, .messageReceived, .sessionReceived:
            watch?.presence.heardSomebody(at: .now, period: configuration.membership.probePeriod)
        default: break
        }
        compression?.arrived(event, now: .now)
    }
}
