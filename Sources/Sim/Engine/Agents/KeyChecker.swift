import PatinaHost
import PatinaProtocol
import PatinaSimMeasures
import PatinaStore

/// Checks that the last put or deletion of each key is visible, before the next write and at the end, unless it lost a conflict by the
/// merge rule: a write that its host had not seen is dated later, or inserted the row.
///
/// The manual allows a purge to beat a put if a write of the key was delayed by more than half of the retention. A status must report that.
final class KeyChecker {
    private struct Write {
        /// Nil for a deletion.
        let value: String?
        let version: ActorVersion
        /// By its host's clock, in milliseconds.
        let time: Int64
        /// A write is dated after those that it has seen, which may come from a clock that is ahead.
        let latestTime: Int64
        let at: Instant
        let createsRow: Bool
        /// The earlier writes of the key that its host did not have, by their positions.
        let unseen: [Int]
    }

    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    /// A host is away for longer than the tombstone retention, so others may refuse its versions.
    private let mayDiffer: Bool
    private var writes: [String: [Write]] = [:]
    /// For each key, the last purge at which some host lacked one of its writes although that was older than half of the retention.
    private var lateAt: [String: Instant] = [:]
    /// The keys of which a commit failed, so that their history is not known. Never iterated.
    private var exempted: Set<String> = []

    init(_ findings: AgentFindings, hosts: [SimulatedHost], mayDiffer: Bool) {
        (self.findings, self.hosts, self.mayDiffer) = (findings, hosts, mayDiffer)
    }

    /// The cells of a key's row; nil if it has none.
    func row(of key: String, in process: Process) throws(StoreError) -> [Value]? {
        do throws(StoreError) {
            let query = Statement("SELECT value FROM \(KeyValueTable.name) WHERE key = ?1", .positional([.text(Array(key.utf8))]))
            return try process.rows(of: query).first
        } catch {
            guard error.code == .noSuchTable else { throw error }
            return nil
        }
    }

    func exempt(_ key: String) { exempted.insert(key) }

    func wrote(_ value: String?, to key: String, createsRow: Bool, _ outcome: TransactionOutcome, at host: SimulatedHost) {
        guard let version = outcome.version else { return }
        let earlier = writes[key] ?? []
        let latestTime = max(outcome.timestamp.unixNanoseconds / 1_000_000, earlier.last?.latestTime ?? 0) + 1
        let write = Write(
            value: value, version: ActorVersion(host.identity, version), time: host.wall.nanoseconds / 1_000_000, latestTime: latestTime,
            at: findings.clock.now, createsRow: createsRow, unseen: earlier.indices.filter { !host.has(earlier[$0].version) })
        writes[key, default: []].append(write)
    }

    func controllerWrote(_ chunks: [Chunk], at host: SimulatedHost) {
        let name = Array(KeyValueTable.name.utf8)
        guard chunks.contains(where: { $0.body.firstRange(of: name) != nil }) else { return }
        findings.outcome.keyPurges += 1
        let limit = findings.clock.now - host.settings.keyRetention / 2
        for key in writes.keys.sorted() {
            let old = (writes[key] ?? []).filter { $0.at < limit }
            if old.contains(where: { write in hosts.contains { !$0.isRemoved && !$0.had(write.version) } }) {
                lateAt[key] = findings.clock.now
            }
        }
    }

    func checkKeys(of host: SimulatedHost) {
        guard let process = host.process else { return }
        for key in writes.keys.sorted() {
            if let found = try? row(of: key, in: process) ?? [] { check(key, found, at: host, isFinal: true) }
        }
    }

    /// Judges a key's row, which is empty if there is none, on a host that has all writes of the key.
    func check(_ key: String, _ found: [Value], at host: SimulatedHost, isFinal: Bool = false) {
        // Until a clone has reissued its writes, a ledger may list another write under the same number.
        func has(_ write: Write) -> Bool { host.has(write.version) && (isFinal || !findings.history.ambiguous.includes(write.version)) }
        guard let all = writes[key], let last = all.last, findings.count(.keys, isInForce: !exempted.contains(key) && all.allSatisfy(has)),
            !Self.shows(found, last.value)
        else { return }
        let (rivals, margin) = (last.unseen.map { all[$0] }, host.settings.keyRetention / 2)
        guard !rivals.contains(where: { $0.createsRow || $0.latestTime >= last.time }) else { return }
        let what = last.value == nil ? "deletion" : "put"
        let detail = "node:\(host.index) has lost the \(what) of \(key) at \(last.at), which no other write of that key beats"
        guard lateAt[key].map({ $0 > last.at - margin }) == true || rivals.contains(where: { last.at - $0.at > margin }) else {
            guard refusesReissue(of: last, at: host), someMemberHas(last.value, for: key) else { return findings.violated(.keys, detail) }
            return findings.allow(.keys, ifReported: .differingRows, by: [host.index], since: findings.clock.now, detail)
        }
        findings.allow(.keys, ifReported: .purgedKeys, since: last.at, detail)
    }

    /// A cloned host reissues its puts in one version with its other writes. A host that refuses it has only the emptied original.
    private func refusesReissue(of write: Write, at host: SimulatedHost) -> Bool {
        guard mayDiffer, hosts.contains(where: { $0.clonedAt != nil }), let refused = host.process?.node.refusedWrites else { return false }
        return refused.contains { $0.example.cause == .forgottenDeletion && $0.example.id.actor == write.version.actor }
    }

    private func someMemberHas(_ value: String?, for key: String) -> Bool {
        hosts.contains { !$0.isRemoved && $0.process.flatMap { try? row(of: key, in: $0) ?? [] }.map { Self.shows($0, value) } == true }
    }

    /// A deleted key has a mark until it is purged.
    private static func shows(_ row: [Value], _ value: String?) -> Bool {
        row.first ?? .null == value.map { .text(Array($0.utf8)) } ?? .null
    }
}

extension SimulatedHost {
    func has(_ version: ActorVersion) -> Bool { ledger?.isComplete(version.actor, version.version) == true }

    /// The same, but a host that is down answers as its last process would.
    fileprivate func had(_ version: ActorVersion) -> Bool { (ledger ?? lastLedger)?.isComplete(version.actor, version.version) == true }
}
