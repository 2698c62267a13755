import PatinaProtocol

/// Checks that `?wait` and `?after` for a transaction without a version cover everything that its host had applied.
final class PositionChecker {
    /// How many positions readers are checked against.
    private static let positionLimit = 8
    /// Other requests for confirmations have their version as their number.
    private static let firstNumber: UInt64 = 1 << 62
    private static let timeout = Duration.seconds(10)

    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private var positions: [(position: ReadPosition, seen: VersionSets)] = []
    /// By number. Never iterated.
    private var requests: [UInt64: (seen: VersionSets, at: Instant)] = [:]
    private var nextNumber = firstNumber

    init(_ findings: AgentFindings, hosts: [SimulatedHost]) { (self.findings, self.hosts) = (findings, hosts) }

    /// Returns the request for the confirmations that the client wants, if any.
    func answered(with position: ReadPosition, wanting confirmations: Int, at host: SimulatedHost) -> ConfirmationRequest? {
        remember(position.description, at: host)
        guard confirmations > 0 else { return nil }
        nextNumber += 1
        requests[nextNumber] = (host.process?.node.ledger.completeVersions ?? VersionSets(), findings.clock.now)
        return ConfirmationRequest(number: nextNumber, version: 0, wanted: .atLeast(confirmations), patience: Self.timeout)
    }

    /// - Parameter text: the position as a client gets it.
    private func remember(_ text: String, at host: SimulatedHost) {
        guard let position = ReadPosition(text), let ledger = host.process?.node.ledger else {
            return findings.violated(.positions, "node:\(host.index) has answered with the invalid position \(text)")
        }
        // A reader would have to ask the host.
        guard position.nodes.isEmpty else { return }
        if positions.count == Self.positionLimit { positions.removeFirst() }
        positions.append((position, ledger.completeVersions))
        for reader in hosts { check(reader) }
    }

    func check(_ reader: SimulatedHost) {
        guard let ledger = reader.ledger else { return }
        for (position, seen) in positions where ledger.hasApplied(position.versions) && !ledger.hasApplied(seen) {
            findings.violated(.positions, "node:\(reader.index) has reached the position \(position), but lacks what its transaction saw")
        }
    }

    func observe(_ notice: Notice, at origin: SimulatedHost, in cluster: some ClusterView) {
        guard case .confirmed(let number, let confirmation) = notice, let request = requests.removeValue(forKey: number) else { return }
        if !confirmation.holders.isEmpty { findings.outcome.confirmedPositions += 1 }
        for actor in confirmation.holders {
            // An earlier process may have had more than the disk has now.
            guard !cluster.isShared(actor), let index = cluster.node(of: actor), hosts[index].upSince <= request.at,
                hosts[index].identity == actor, hosts[index].ledger?.hasApplied(request.seen) == false
            else { continue }
            findings.violated(.positions, "node:\(index) confirmed an unchanged write of node:\(origin.index) without what that had seen")
        }
    }
}
