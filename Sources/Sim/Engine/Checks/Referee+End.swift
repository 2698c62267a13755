import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Evaluates the checks at the end of a run.
extension Referee {
    /// Runs the final checks. The engine then adds its own, and reads the results from `checks`.
    package func finish(_ cluster: some ClusterView) {
        poll(cluster)
        metrics.catchUpsUnfinished = UInt64(catchUps.count)
        for node in cluster.observed { checkState(of: node, in: cluster) }
        if scenario.testsApplication { for node in cluster.observed { migrations.finalLedgers[node.index] = node.ledger } }
        checkAcknowledgedWrites(cluster)
        checkUnseenWrites(cluster)
        checkLatencyBounds(cluster)
    }

    /// A host reports an unseen write only once it has both that and the migration.
    private func checkUnseenWrites(_ cluster: some ClusterView) {
        let metric = ReportMetrics.unseenWrites
        if !scenario.sharesSchema {
            checks.markIncomplete(metric: metric, "it needs the shared schema", remedy: "set shared = true in [schema]")
        } else if Set(cluster.observed.compactMap { $0.ledger?.fingerprint }).count != 1 {
            checks.markIncomplete(
                metric: metric, "the nodes are down or do not have the same versions at the end",
                remedy: "let all faults end, and increase run.drain")
        }
    }

    private func checkAcknowledgedWrites(_ cluster: some ClusterView) {
        guard checks.watches(.noAcknowledgedWriteLost) else { return }
        guard !acknowledged.versions.isEmpty else {
            return checks.markUnevaluated(.noAcknowledgedWriteLost, "no write was acknowledged, so none could be lost")
        }
        guard cluster.observed.contains(where: \.isUp) else {
            return checks.markUnevaluated(.noAcknowledgedWriteLost, "no node is live at the end, so no rows could be checked")
        }
        func lost(_ node: Int, _ what: String) { checks.violated(.noAcknowledgedWriteLost, at: cluster.now, "node:\(node)\(what)") }
        var verified: Set<Fingerprint> = []
        var whole: Set<Fingerprint> = []
        for node in cluster.observed {
            // Check each distinct ledger only once.
            if let ledger = node.ledger, !whole.contains(ledger.fingerprint), let missing = acknowledged.missing(from: ledger) {
                guard lostEverywhere(cluster) == nil else { return lost(node.index, " lacks versions that no live node has: \(missing)") }
                guard isBusy(node) else { return lost(node.index, " lacks versions that other nodes have: \(missing)") }
                checks.markUnevaluated(
                    .noAcknowledgedWriteLost,
                    "node:\(node.index) was still applying changes and lacks \(missing), which other nodes have; increase "
                        + "run.drain to see whether it receives them")
                continue
            }
            if let ledger = node.ledger { whole.insert(ledger.fingerprint) }
            do throws(UnreadableContent) {
                // Check each distinct set of rows only once.
                guard let digest = try cluster.contentDigest(at: node), verified.insert(digest).inserted else { continue }
                if let wrong = try wrongRow(at: node, among: acknowledged, in: cluster) { return lost(node.index, ", \(wrong)") }
            } catch {
                return lost(node.index, " cannot be read: \(error.reason)")
            }
        }
    }

    /// True if the node has changes queued for its store, so that missing versions may be late rather than lost.
    private func isBusy(_ node: some ObservedNode) -> Bool { (node.status?.pendingChunks ?? 0) > 0 }

    /// Describes acknowledged versions that no live node has, or returns nil.
    private func lostEverywhere(_ cluster: some ClusterView) -> String? {
        var all = VersionLedger()
        for ledger in cluster.observed.compactMap(\.ledger) {
            for actor in ledger.actors {
                for range in ledger[actor]?.complete.ranges ?? [] { _ = all.apply(.completed(actor, versions: range)) }
            }
        }
        return acknowledged.missing(from: all)
    }

    func wrongRow<Cluster: ClusterView>(
        at node: Cluster.Observed, among writes: AcknowledgedWrites, in cluster: Cluster
    ) throws(UnreadableContent) -> String? {
        for (index, table) in scenario.tables.enumerated() where !scenario.migratedTables.contains(table.name) {
            // Values written by `sql` workloads do not encode write numbers.
            guard let key = table.keys.first, !scenario.sqlTables.contains(where: { $0.name == table.name }) else { continue }
            var rows: [(key: UInt64, marks: [UInt64])] = []
            var hasUnknownKey = false
            let isJudged = try cluster.visitRows(ofTable: index, at: node) { row in
                guard let first = row.first, let number = WriteMark.keyNumber(of: first, column: key.name) else {
                    hasUnknownKey = true
                    return
                }
                rows.append((number, row.dropFirst(table.keys.count).map(WriteMark.number)))
            }
            guard isJudged else { continue }
            if hasUnknownKey { return "table \(table.name) has a row whose key no workload generates" }
            if let wrong = writes.wrong(table: index, rows: rows) { return "table \(table.name), \(wrong)" }
        }
        return nil
    }

    // MARK: What the nodes know over time

    /// Samples membership agreement and missing versions for the report's time series. Returns the time of the next sample, or nil at the
    /// end of the run.
    package func sample(_ cluster: some ClusterView) -> Instant? {
        guard let recorder else { return nil }
        let up = cluster.observed.count(where: \.isUp)
        // Only the number matters here. The checks find out which versions are missing.
        let wanted = preloadedVersions + metrics.versionsAcknowledged
        // The current actor of each running host. Actors from before a wipe do not count.
        let running = cluster.observed.map { $0.isUp ? $0.identity : nil }
        var (right, all, live) = (0, 0, 0)
        var (worst, total) = (UInt64(0), UInt64(0))
        for index in recorder.observers {
            guard let ledger = cluster.observed[index].ledger else { continue }
            live += 1
            var (present, wrong) = (0, 0)
            for member in cluster.observed[index].aliveMembers {
                guard let number = cluster.node(of: member.actor), number != index else { continue }
                if running[number] == member.actor { present += 1 } else { wrong += 1 }
            }
            right += present
            all += up - 1 + wrong
            let missing = wanted - min(wanted, ledger.completeCount)
            worst = max(worst, missing)
            total += missing
        }
        let now = cluster.now
        recorder.sampled(
            RunRecorder.Sample(
                at: now.nanoseconds, agreement: live == 0 ? nil : all == 0 ? 1_000_000 : right * 1_000_000 / all, missingWorst: worst,
                missingMean: live == 0 ? 0 : total * 1_000 / UInt64(live), liveNodes: up))
        guard now.nanoseconds < recorder.duration else { return nil }
        return Instant(nanoseconds: min(recorder.duration, now.nanoseconds + recorder.interval))
    }
}
