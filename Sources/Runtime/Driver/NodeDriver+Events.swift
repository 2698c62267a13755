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
                deliver(.storeChanged([.completed(id.actor, versions: (id.version + 1)...rows.versions.upperBound)]))
            }
        }
    }
}

extension NodeDriver: QUICEndpointDelegate {
    func datagramReceived(_ bytes: [UInt8], from address: Address) { hear(.datagramReceived(from: address, bytes: bytes)) }
    func messageReceived(_ bytes: [UInt8], from address: Address) { hear(.messageReceived(from: address, bytes: bytes)) }
    func sessionOpened(_ session: SessionID, from address: Address) { deliver(.sessionOpened(session, from: address)) }
    func sessionReceived(_ session: SessionID, _ bytes: [UInt8]) { hear(.sessionReceived(session, bytes: bytes)) }
    func sessionFinished(_ session: SessionID) { deliver(.sessionFinished(session)) }
    func sessionLost(_ session: SessionID) { deliver(.sessionLost(session)) }
    func peerLost(_ address: Address) { deliver(.peerLost(address)) }

    private func hear(_ event: Event) {
        watch?.presence.heardSomebody(at: .now, period: configuration.membership.probePeriod)
        deliver(event)
    }
}
