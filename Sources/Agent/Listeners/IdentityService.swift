import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaPostgres
import PatinaPostgresCatalog
import PatinaProtocol
import PatinaRuntime
import Synchronization

extension ClusterRecord.Kind {
    /// The identity ranges of one node. The key is its id, and only that node writes the record.
    static let identityRanges = ClusterRecord.Kind("identity_ranges")
}

/// Connects the allocator of sequence values to its file and to the cluster's records, and reports values that may have been used twice.
final class IdentityService: Sendable {
    private static let (memberInterval, retryInterval) = (Duration.seconds(2), Duration.milliseconds(200))
    /// How long the node waits for a peer before it uses its ranges, and how often it looks whether it has caught up.
    private static let (peerTimeout, catchUpInterval) = (Duration.seconds(3), Duration.milliseconds(10))
    /// The largest file that is read. `IdentityAllocator` writes much less.
    private static let fileByteLimit = 4 << 20
    /// The most problems that are reported.
    private static let problemLimit = 5

    let allocator: IdentityAllocator
    private let node: any AgentNode
    private let statistics: PostgresStatistics
    private let logger: Logger
    /// Yields when this node's ranges may have to be published.
    private let changes: AsyncStream<Void>
    private let signal: AsyncStream<Void>.Continuation
    private let tasks = Mutex<[Task<Void, Never>]>([])
    private let publishedRanges = Mutex<[IdentityRange]>([])
    private let knownOverlaps = Mutex<Set<IdentityRange>>([])

    /// Returns once the allocator knows the ranges and the members that the database has now.
    init(_ node: any AgentNode, _ configuration: AgentConfiguration, statistics: PostgresStatistics, logger: Logger) async throws {
        let path = configuration.database.path + "-identities"
        let saved = Files.exists(path) ? String(decoding: try Files.read(path, limit: Self.fileByteLimit), as: UTF8.self) : nil
        let (changes, signal) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        allocator = IdentityAllocator(
            node: node.actor, isFounder: configuration.gossip.bootstrap.isEmpty, lineage: node.past.lineage, salt: node.past.floor,
            saved: saved,
            save: { try Files.replace(path, with: Array($0.utf8), mode: 0o600) }, rangesChanged: { signal.yield() })
        (self.node, self.statistics, self.logger, self.changes, self.signal) = (node, statistics, logger, changes, signal)
        take(try await node.clusterRecords(of: .identityRanges), isFirst: true)
        reviewSavedRanges()
        await updateMembers()
    }

    func start() {
        let watching = Task { for await records in node.watchClusterRecords(of: .identityRanges) { take(records, isFirst: false) } }
        let surveying = Task { while (try? await Task.sleep(for: Self.memberInterval)) != nil { await updateMembers() } }
        let publishing = Task {
            for await _ in changes {
                while await !publish() {
                    guard (try? await Task.sleep(for: Self.retryInterval)) != nil else { return }
                }
            }
        }
        tasks.withLock { $0 = [watching, surveying, publishing, Task { await watchForLoss() }] }
    }

    func stop() { for task in tasks.withLock({ $0 }) { task.cancel() } }

    /// Retires the ranges if the files show that they are out of date. Otherwise they wait for `watchForLoss`.
    private func reviewSavedRanges() {
        let (past, earlier) = (node.past, allocator.previousVersions)
        if allocator.isOutdated {
            _ = allocator.retireRanges(at: past.floor)
        } else if let earlier, past.versionCount(above: earlier.retiredAt, upTo: earlier.floor) > earlier.count {
            // The previous process ended between the return of the lost writes and its next look at them.
            leaveRanges(after: .writtenOver)
        } else {
            let retiredAt = earlier?.retiredAt ?? 0
            let count = past.versionCount(above: retiredAt, upTo: past.floor)
            allocator.keepRanges(with: VersionCount(retiredAt: retiredAt, floor: past.floor, count: count))
            allocator.isUsable.store(false, ordering: .releasing)
        }
    }

    /// Files that were rolled back look like those of any restart. Only a peer that returns the lost writes shows the difference.
    private func watchForLoss() async {
        // Otherwise the ranges have just been retired.
        guard !allocator.isUsable.load(ordering: .acquiring) else { return }
        let deadline = Instant.now + Self.peerTimeout
        while !isCurrent, Instant.now < deadline, (try? await Task.sleep(for: Self.catchUpInterval)) != nil {}
        // The watch may not have delivered the claims that have just arrived.
        if let records = try? await node.clusterRecords(of: .identityRanges) { take(records, isFirst: false) }
        var interval: Duration
        repeat {
            interval = isCurrent ? Self.memberInterval : Self.retryInterval
            let loss = await node.ownLoss(above: allocator.previousVersions?.retiredAt ?? 0)
            if let loss { leaveRanges(after: loss) }
            allocator.isUsable.store(true, ordering: .releasing)
            if loss != nil { return }
        } while (try? await Task.sleep(for: interval)) != nil
    }

    private var isCurrent: Bool { node.availability.current.isCurrent }

    private func leaveRanges(after loss: DatabasePast.Loss) {
        let mayHaveRepeated = allocator.retireRanges(at: node.past.floor)
        guard mayHaveRepeated || loss == .writtenOver && !allocator.ownRanges.isEmpty else {
            return logger.notice("this node's files were not the newest, so it takes its identity values from new ranges")
        }
        report(
            "this node's files were rolled back or copied, and it used them before it heard from its peers, so it may have handed out "
                + "identity values twice, and rows with the same key have then been merged. It has moved to new ranges: check the tables "
                + "with such keys, then restart the agent to clear this problem")
    }

    private func report(_ problem: String) {
        logger.warning("\(problem)")
        if statistics.problems.count < Self.problemLimit { statistics.report(problem) }
    }

    private func updateMembers() async {
        allocator.update(otherNodes: await node.memberReports().map(\.member.record.actor).filter { $0 != node.actor && $0 != .unmet })
    }

    /// Returns false if it has to be tried again.
    private func publish() async -> Bool {
        let (ranges, published) = (allocator.ownRanges, publishedRanges.withLock { $0 })
        if ranges.allSatisfy({ own in published.contains { $0.covers(own) } }) { return true }
        // A waiting write would start the timeout of a transaction that has the writer to itself, typically the one that needed the range.
        guard await node.membersWithoutClusterRecords().isEmpty, statistics.openLeaseCount != 1 else { return false }
        do {
            let value = Array(IdentityRange.encode(ranges).utf8)
            _ = try await node.changeClusterRecords([.put(ClusterRecord(kind: .identityRanges, key: node.actor.hexadecimal, value: value))])
            return true
        } catch {
            try? await Task.sleep(for: Self.memberInterval)
            return false
        }
    }

    /// An overlap that was settled before the start is not reported again, so a restart clears the problem.
    private func take(_ records: [ClusterRecord], isFirst: Bool) {
        let published = records.flatMap { record in
            ActorID(record.key).map { IdentityRange.decode(String(decoding: record.value, as: UTF8.self), node: $0) } ?? []
        }
        publishedRanges.withLock { $0 = published.filter { $0.node == node.actor } }
        allocator.update(published: published)
        // A record from before a restore may have replaced the current one.
        signal.yield()
        let own = allocator.ownRanges
        for var other in published where own.contains(where: other.overlaps) {
            let wasSettled = isFirst && published.contains { $0.isRetired && $0.width == other.width && $0.number == other.number }
            other.isRetired = false
            guard knownOverlaps.withLock({ $0.insert(other).inserted }), !wasSettled else { continue }
            report(
                "this node and node \(other.node) both claimed the \(other.width.type) identity values \(other.values.lowerBound) to "
                    + "\(other.values.upperBound), so the ranges overlap and rows that got the same key have been merged. One of the "
                    + "nodes has moved to a new range: check the tables with such keys, then restart the agent to clear this problem")
        }
    }
}
