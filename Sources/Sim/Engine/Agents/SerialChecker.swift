import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// Compares the tables of `MigrationGrammar` with the `SerialOracle`. Each difference must follow from a write or a migration that a host
/// reports as unseen, and none is reported unless a fault was near.
final class SerialChecker {
    private struct Entry {
        let commit: SerialOracle.Commit
        let host: Int
        /// The host's `SimulatedHost.writer` at the time.
        let writer: Int
        /// No fault had affected any host for a while.
        let isCalm: Bool
        /// The IDs of the tables that it has dropped or renamed, from which it has dropped a column, or whose rows it has used
        /// and in which it has renamed a column.
        let restructured: Set<String>

        var mark: Int? { if case .write(let mark) = commit.transaction.kind { mark } else { nil } }
    }

    private static let interval = Duration.seconds(2)

    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private var entries: [Entry] = []
    private var nextComparison = Instant.zero
    private var comparedCount = 0
    /// The transactions that may or may not have committed, or that replicated as in release 0.5.0.
    private var doubtful: [MigrationGrammar.Transaction.Kind] = []

    private var history: FaultHistory { findings.history }

    init(_ findings: AgentFindings, hosts: [SimulatedHost]) { (self.findings, self.hosts) = (findings, hosts) }

    /// - Parameters:
    ///   - seen: the host's ledger before the transaction.
    ///   - earlier: its schema before a migration.
    func committed(
        _ transaction: MigrationGrammar.Transaction, version: UInt64, seen: VersionLedger, earlier: DeclaredSchema?, at host: SimulatedHost
    ) {
        var tables: [DeclaredTable] = []
        if let earlier, let now = try? host.process?.store?.declaredSchema() {
            tables = earlier.visibleTables.filter { old in
                guard let new = now.table(id: old.id), !new.isHidden, new.name == old.name else { return true }
                // A column's new name alone merges with any other change, so the manual promises no report. The oracle still checks it.
                let usesRows = transaction.statements.contains {
                    !$0.hasPrefix("ALTER") && $0.split(separator: " ").contains(old.name[...])
                }
                return old.columns.contains { column in new.column(id: column.id).map { usesRows && $0.name != column.name } ?? true }
            }
        }
        if transaction.kind == .migration, host.process?.store?.migrations.support == .lacking { doubtful.append(.migration) }
        let isCalm = hosts.allSatisfy { host in
            let past = history[host]
            return [history.peersWorkSince(of: host), past.holdsTablesAt, past.thinLinkAt, past.forgottenAt].allSatisfy {
                history.isPast($0)
            }
        }
        let commit = SerialOracle.Commit(transaction: transaction, version: ActorVersion(host.identity, version), seen: seen)
        entries.append(
            Entry(commit: commit, host: host.index, writer: host.writer, isCalm: isCalm, restructured: Set(tables.map(\.id))))
    }

    func mayHaveCommitted(_ transaction: MigrationGrammar.Transaction) { doubtful.append(transaction.kind) }

    /// A later migration may drop the evidence, so the tables are also compared whenever all hosts have applied everything.
    ///
    /// - Parameter readable: the hosts that run and whose stores can be read.
    func checkPeriodically(readable: [SimulatedHost]) {
        guard entries.count > comparedCount, findings.clock.now >= nextComparison, readable.count == hosts.count else { return }
        let isAtRest = hosts.allSatisfy { host in
            host.process?.store?.needsUpkeep == false && !host.isLeased && entries.allSatisfy { host.has($0.commit.version) }
        }
        guard isAtRest else { return }
        (nextComparison, comparedCount) = (findings.clock.now + Self.interval, entries.count)
        compare(hosts, isFinal: false)
    }

    func finish(members: [SimulatedHost]) {
        guard !entries.isEmpty else { return }
        let reports = members.flatMap(\.unseenWrites)
        checkReports(Set(reports.map(\.version)))
        checkRivals(Set(reports.filter { $0.row == nil }.map(\.version)), members)
        compare(members, isFinal: true)
    }

    private func compare(_ members: [SimulatedHost], isFinal: Bool) {
        guard let first = members.first, let process = first.process, let store = process.store else { return }
        let doubtful = doubtful + entries.filter { !isIntact($0, members) }.map(\.commit.transaction.kind)
        let versions = Set(members.flatMap(\.unseenWrites).map(\.version))
        let reported = entries.filter { versions.contains($0.commit.version) }
        func differs(_ what: String, _ found: [String], _ expected: [String], mark: Int?) {
            let detail = "the hosts have \(what) \(found), and a serial run has \(expected)"
            guard reported.contains(where: { $0.mark == nil || $0.mark == mark }) else {
                return findings.violated(.serialMigrations, "no host reports why " + detail)
            }
            if isFinal { findings.allow(.serialMigrations, ifReported: .unseenWrites, since: findings.clock.now, detail) }
        }
        do throws(StoreError) {
            let oracle = try SerialOracle(entries.map(\.commit))
            let isInForce =
                !doubtful.contains(.migration) && !doubtful.contains(.additive) && !oracle.isAmbiguous && !history.hasExpiredTombstones
            guard findings.count(.serialMigrations, isInForce: isInForce) else { return }
            let tables = try store.declaredSchema().visibleTables.filter { $0.name.hasPrefix(MigrationGrammar.prefix) }
            var expected = oracle.content
            let found = try SerialOracle.Content(tables: tables.map { ($0.name, $0.columns.map(\.name)) }) { sql throws(StoreError) in
                try process.rows(of: Statement(sql))
            }
            if let order = oracle.otherOrder {
                let other = try SerialOracle(order).content
                let isExplained = found.differences(from: other).allSatisfy { mark in reported.contains { $0.mark == mark } }
                if other.tables == found.tables, isExplained { expected = other }
            }
            guard found.tables == expected.tables else { return differs("the tables", found.tables, expected.tables, mark: nil) }
            let doubtfulWrites = doubtful.count { if case .write = $0 { true } else { false } }
            for mark in Set(found.marks + expected.marks).sorted() where !doubtful.contains(.write(mark: mark)) {
                // An update creates its row without the mark if the insert was lost, so each lost write explains one such row.
                if mark == SerialOracle.Content.unmarked, expected[mark].isEmpty, found[mark].count <= doubtfulWrites { continue }
                findings.outcome.serialRows += 1
                if found[mark] != expected[mark] { differs("for k = \(mark) the rows", found[mark], expected[mark], mark: mark) }
            }
        } catch {
            if isFinal { findings.violated(.serialMigrations, "the tables of node:\(first.index) cannot be compared: \(error)") }
        }
    }

    private func checkReports(_ reported: Set<ActorVersion>) {
        guard !doubtful.contains(.migration) else { return }
        let troubled = entries.filter { !$0.isCalm && $0.commit.transaction.kind == .migration }.map(\.commit)
        for entry in entries where entry.isCalm && reported.contains(entry.commit.version) && hosts[entry.host].writer == entry.writer {
            guard troubled.allSatisfy({ $0.saw(entry.commit) || entry.commit.saw($0) }) else { continue }
            findings.violated(
                .serialMigrations, "version \(entry.commit.version.version) of node:\(entry.host) is reported as unseen without a fault")
        }
    }

    /// Two migrations that restructure a table without seeing each other are reported as a whole, even if their result is a serial one.
    private func checkRivals(_ reported: Set<ActorVersion>, _ members: [SimulatedHost]) {
        guard !members.isEmpty, !doubtful.contains(.migration), !history.hasExpiredTombstones else { return }
        let silent = entries.filter { !$0.restructured.isEmpty && !reported.contains($0.commit.version) && isIntact($0, members) }
        for (place, later) in silent.enumerated() {
            for earlier in silent[..<place]
            where !later.commit.saw(earlier.commit) && !later.restructured.isDisjoint(with: earlier.restructured) {
                let (first, second) = (earlier.commit.version.version, later.commit.version.version)
                return findings.violated(
                    .serialMigrations,
                    "no host reports that version \(first) of node:\(earlier.host) and version \(second) of node:\(later.host) "
                        + "migrated one table concurrently")
            }
        }
    }

    /// Whether all members have a transaction as it was written. A write also needs its host, which may be the only one to report it.
    private func isIntact(_ entry: Entry, _ members: [SimulatedHost]) -> Bool {
        let (host, version) = (hosts[entry.host], entry.commit.version)
        guard members.allSatisfy({ $0.has(version) }), !history.ambiguous.includes(version), !history.endangered.includes(version) else {
            return false
        }
        return entry.mark == nil || host.writer == entry.writer && !host.hasLostData && members.contains { $0 === host }
    }
}
