import PatinaHost
import PatinaProtocol
import PatinaSimMeasures
import PatinaStore

/// Checks that no identity value is issued twice or from a range that is used on trust, and that no host runs out of them.
///
/// The manual allows it in two cases, if the status of one of the hosts reports it: two hosts have claimed the same range before they
/// heard of each other, or a host's files were rolled back or copied, and it caught up with peers that lacked the later writes too.
/// It also allows that a host draws, by chance, a range whose claim was lost with a database or a clone's identity.
final class IdentityChecker {
    private struct Issue: Hashable {
        let sequence: String
        let value: Int64
    }

    private let findings: AgentFindings
    /// Never iterated.
    private var issuers: [Issue: (host: SimulatedHost, actor: ActorID, rollbacks: Int)] = [:]
    /// The transaction that stored each value. Never iterated.
    private var inserts: [Issue: ActorVersion] = [:]
    /// Those that have issued a value. Never iterated.
    private var actors: Set<ActorID> = []
    /// The actors with which the instances of the machine image have started. Never iterated.
    private var instances: Set<ActorID> = []
    /// The process that has first used each range of an actor, by the range's first value. Never iterated.
    private var users: [ActorID: [Int64: [Int]]] = [:]
    /// Whether each process took its first value from a range that it had drawn at random. Never iterated.
    private var hasDrawn: [[Int]: Bool] = [:]

    init(_ findings: AgentFindings) { self.findings = findings }

    func inserted(_ value: Int64, of sequence: String, _ outcome: TransactionOutcome, at host: SimulatedHost) {
        inserts[Issue(sequence: sequence, value: value)] = outcome.version.map { ActorVersion(host.identity, $0) }
    }

    /// A range that a rollback has removed from the files is like any other, and a host may happen to claim it again.
    func started(_ host: SimulatedHost) {
        guard host.rollbacks > 0, let ranges = host.process?.agent?.identities.ownRanges else { return }
        // unordered: the result is a dictionary too.
        users[host.identity] = users[host.identity]?.filter { start, _ in ranges.contains { $0.values.lowerBound == start } }
    }

    func instantiated(_ actor: ActorID, at host: SimulatedHost) {
        guard !instances.insert(actor).inserted else { return }
        findings.violated(.identities, "node:\(host.index) has the same actor ID as another instance of its image")
    }

    func ranOut(of sequence: String, at host: SimulatedHost) {
        findings.violated(.identities, "node:\(host.index) has no value left for \(sequence)")
    }

    /// Files that were rolled back look like any others, so a host that has not caught up may not continue in an earlier process's range.
    private func checkRange(of value: Int64, at host: SimulatedHost) {
        guard let agent = host.process?.agent else { return }
        let process = [host.index, host.processID]
        for range in agent.identities.ownRanges where !range.isRetired && range.values.contains(value) {
            let user = users[host.identity]?[range.values.lowerBound] ?? process
            users[host.identity, default: [:]][range.values.lowerBound] = user
            guard user != process, host.process?.core.controllers?.view.hasCaughtUp == false else { continue }
            findings.violated(.identities, "node:\(host.index) has not caught up, and takes \(value) from the range of an earlier process")
        }
    }

    /// Whether the process began with a random `smallint` range. Wider types make it too unlikely that two draws are the same.
    private func hasDrawnSmallRange(issuing value: Int64, at host: SimulatedHost) -> Bool {
        let process = [host.index, host.processID]
        if let known = hasDrawn[process] { return known }
        let usable = host.process?.agent?.identities.ownRanges.filter { !$0.isRetired } ?? []
        let isDrawn = usable.map(\.values.lowerBound) == [value] && usable[0].width == .small && value >= IdentityWidth.small.blockSize
        hasDrawn[process] = isDrawn
        return isDrawn
    }

    /// Whether the earlier issuer is the host's clone, or has been replaced before its claim reached the host.
    private func isClaimLost(_ value: Int64, of actor: ActorID, on machine: SimulatedHost, at host: SimulatedHost) -> Bool {
        guard actor != host.identity else { return machine !== host }
        guard machine.identity != actor, let records = try? host.process?.store?.clusterRecords(of: .identityRanges) else { return false }
        let text = String(decoding: records.first { $0.key == actor.hexadecimal }?.value ?? [], as: UTF8.self)
        return !IdentityRange.decode(text, node: actor).contains { $0.values.contains(value) }
    }

    func issued(_ value: Int64, of sequence: String, at host: SimulatedHost) {
        checkRange(of: value, at: host)
        let isDrawn = hasDrawnSmallRange(issuing: value, at: host)
        findings.outcome.identities += 1
        if actors.insert(host.identity).inserted { findings.outcome.identityIssuers += 1 }
        let issuer = (host, host.identity, host.rollbacks)
        let issue = Issue(sequence: sequence, value: value)
        // Nothing is left to collide with.
        let wasDestroyed = inserts.removeValue(forKey: issue).map(findings.history.endangered.includes) ?? false
        let earlier = issuers.updateValue(issuer, forKey: issue)
        let isByChance = isDrawn && earlier.map { isClaimLost(value, of: $0.actor, on: $0.host, at: host) } == true
        guard findings.count(.identities, isInForce: !wasDestroyed && !isByChance), let earlier else { return }
        let detail = "node:\(host.index) issued the value \(value) of \(sequence), which node:\(earlier.host.index) had issued before"
        if earlier.actor == host.identity {
            // A host that is ready has asked the peers that it could reach, but another one may have the lost writes.
            // One that has not caught up claims a new range at random, which may be one that the rollback has removed from its files.
            let isBlind = host.process?.core.controllers?.view.hasCaughtUp == false
            let couldNotKnow = host.isFirst || isBlind || host.isReady && findings.history.peersWorkSince(of: host) >= host.upSince
            guard earlier.host === host, earlier.rollbacks < host.rollbacks, couldNotKnow else {
                return findings.violated(.identities, detail)
            }
        }
        let reporters = [earlier.host.index, host.index]
        findings.allow(.identities, ifReported: .repeatedIdentities, by: reporters, since: findings.clock.now, detail)
    }
}
