import PatinaProtocol
import PatinaStore

extension ClusterRecord.Kind {
    /// The identity ranges of one node. The key is its id, and only that node writes the record.
    package static let identityRanges = ClusterRecord.Kind("identity_ranges")
}

extension Symptom {
    /// The subject of a problem about identity values starts with this.
    package static let identitiesSubject = "identity values"
}

/// Connects an `IdentityAllocator` to the cluster's records, retires its ranges if the host's files were not the newest, and reports values
/// that may have been used twice.
///
/// The allocator saves its file under its lock, so it is only called in blocking jobs, one at a time.
package final class IdentityController: Controller {
    /// The interval of reviews, and the shorter one while a claim waits to be published.
    private static let (interval, retryInterval) = (Duration.seconds(2), Duration.milliseconds(200))
    /// The most problems that are reported.
    private static let problemLimit = 5

    /// What the allocator is told.
    private struct Facts: Equatable, Sendable {
        var published: [IdentityRange]
        var rivals: [IdentityRival]
        var loss: DatabasePast.Loss?
        /// The wait for the peers is over.
        var isUsable: Bool
        var isVerified: Bool
    }

    private let allocator: IdentityAllocator
    private let past: DatabasePast
    private let mayWrite: () -> Bool
    private let opened: @Sendable () -> Void
    private var decoded: (records: [ClusterRecord], ranges: [IdentityRange]) = ([], [])
    private var given: Facts?
    private var givenRevision = 0
    private var ownRanges: [IdentityRange] = []
    /// The claimed values of each width at the start. A restart clears the problem of scarce values until another range is claimed.
    private var initialSizes: [Int64]?
    private var scarce: [IdentityWidth] = []
    private var publicationFailure: StoreError?
    /// Files that were rolled back look like those of any restart. Only a peer that returns the lost writes shows the difference.
    private var watchesForLoss = true
    /// The ranges were retired at the start, so a loss matters only if an earlier process has already written without those versions.
    private var wasRestored = false
    private var hasReportedRepetition = false
    private var isBusy = false
    private var isPublishing = false
    private var nextAttempt: Instant?
    private var knownOverlaps: Set<[ActorID: IdentityRange.Name]> = []
    private var problems: [Symptom] = []

    /// - Parameters:
    ///   - mayWrite: false while a write would disturb a client.
    ///   - opened: called once the allocator knows the ranges and the members that the database has now.
    package init(
        _ allocator: IdentityAllocator, past: DatabasePast, mayWrite: @escaping () -> Bool = { true },
        opened: @escaping @Sendable () -> Void = {}
    ) {
        (self.allocator, self.past, self.mayWrite, self.opened) = (allocator, past, mayWrite, opened)
        allocator.isUsable.store(false, ordering: .releasing)
    }

    package func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started: watchesForLoss = context.settings.mutant != .rangesTrusted
        case .review, .timer, .viewChanged, .membersChanged: review(in: context)
        default: break
        }
    }

    package func symptoms(in context: any ControllerContext) -> [Symptom] {
        var all = problems
        for width in scarce {
            let text = "the \(width.typeName) identity values are running out, after which inserts fail: change such keys to bigint or uuid"
            all.append(Symptom(.other, text, about: "scarce \(width.typeName)"))
        }
        if let publicationFailure, case .statementRefused = publicationFailure {
            let text = "this host cannot publish its identity ranges, so another host may choose the same: \(publicationFailure)"
            all.append(Symptom(.other, text, about: "unpublished ranges"))
        }
        return all
    }

    // MARK: The allocator

    private func review(in context: any ControllerContext) {
        context.wake(self, at: context.now + Self.interval)
        guard !isBusy else { return }
        let (facts, revision) = (facts(in: context), allocator.revision.load(ordering: .acquiring))
        guard facts != given || revision != givenRevision else { return publish(in: context) }
        let isFirst = given == nil
        (isBusy, given, givenRevision) = (true, facts, revision)
        context.runBlocking { [allocator, past, opened, watchesForLoss, hasReportedRepetition] in
            allocator.update(rivals: facts.rivals)
            allocator.update(published: facts.published)
            var retirement: IdentityAllocator.Retirement?
            if isFirst, watchesForLoss { retirement = allocator.reviewSavedRanges(against: past) }
            // The report comes first, because the next process cannot make it once the ranges are retired.
            let mustReport = !hasReportedRepetition && facts.loss.map(allocator.isTooLate) == true
            if let loss = facts.loss, !mustReport { retirement = allocator.retireRanges(after: loss, at: past.floor) }
            // Even a node that knows of its restore waits, because a peer may have claims that it has lost.
            allocator.setVerified(facts.isVerified)
            if facts.isUsable { allocator.isUsable.store(!mustReport, ordering: .releasing) }
            if isFirst { opened() }
            return (own: allocator.ownRanges, retirement: retirement, mustReport: mustReport, scarce: allocator.scarceWidths)
        } then: { [self] result, context in
            (isBusy, ownRanges) = (false, result.own)
            noteScarcity(of: result.scarce, among: facts.published)
            if result.mustReport {
                reportRepetition(in: context)
                given?.loss = nil
            }
            if let retirement = result.retirement { retired(retirement, in: context) }
            reportOverlaps(with: facts.published, isFirst: isFirst, in: context)
            review(in: context)
        }
    }

    private func facts(in context: any ControllerContext) -> Facts {
        let (node, own) = (context.node, context.node.configuration.actor)
        let records = context.records(of: .identityRanges)
        if records != decoded.records {
            let ranges = records.flatMap { record in
                ActorID(record.key).map { IdentityRange.decode(String(decoding: record.value, as: UTF8.self), node: $0) } ?? []
            }
            decoded = (records, ranges)
        }
        let members = node.members + node.unheardMembers.map { Member(record: $0, incarnation: 0, state: .down) }
        let rivals = members.compactMap { member -> IdentityRival? in
            guard ![own, .unmet].contains(member.record.actor), member.state.isPresent || !member.attributes.isEphemeral else { return nil }
            var rival = IdentityRival(member.record.actor)
            (rival.isPresent, rival.features) = (member.state.isPresent, member.attributes.features)
            return rival
        }
        // The first job decides whether there is anything to wait for.
        let isUsable = given != nil && context.view.wait == .nothing
        var loss: DatabasePast.Loss?
        if isUsable, watchesForLoss {
            let entry = node.ledger[own] ?? LedgerEntry()
            var unapplied = entry.deferred
            unapplied.insert(node.withheldVersions[own] ?? IntervalSet())
            loss = past.loss(entry, unapplied: unapplied, above: allocator.previousVersions?.retiredAt ?? 0)
        }
        if wasRestored, loss == .recovered { loss = nil }
        let isVerified = given?.isVerified == true || context.view.mayKeepRanges || context.settings.mutant == .rangesUsedAfterWait
        return Facts(published: decoded.ranges, rivals: rivals, loss: loss, isUsable: isUsable, isVerified: isVerified)
    }

    private func noteScarcity(of widths: [IdentityWidth], among published: [IdentityRange]) {
        let sizes = IdentityWidth.allCases.map { width in published.lazy.filter { $0.width == width }.reduce(0) { $0 &+ $1.size } }
        let initial = initialSizes ?? sizes
        initialSizes = initial
        scarce = IdentityWidth.allCases.indices.filter { sizes[$0] > initial[$0] }.map { IdentityWidth.allCases[$0] }.filter(
            widths.contains)
    }

    private func retired(_ retirement: IdentityAllocator.Retirement, in context: any ControllerContext) {
        watchesForLoss = retirement == .restored
        switch retirement {
        case .restored: wasRestored = true
        case .inTime: context.log(.notice, "this node's files were not the newest, so it takes its identity values from new ranges")
        case .tooLate: reportRepetition(in: context)
        }
    }

    private func reportRepetition(in context: any ControllerContext) {
        guard !hasReportedRepetition else { return }
        hasReportedRepetition = true
        report(
            "this node's files were rolled back or copied, and it used them before it heard from its peers, so it may have handed out "
                + "identity values twice, and rows with the same key have then been merged. It has moved to new ranges: check the "
                + "tables with such keys, then restart the agent to clear this problem", in: context)
    }

    /// An overlap that was settled before the start is not reported again, so a restart clears the problem. A new member has
    /// settled nothing, although its first sync may have ended before its first review.
    private func reportOverlaps(with published: [IdentityRange], isFirst: Bool, in context: any ControllerContext) {
        let isFirst = isFirst && !past.isNewMember
        // The rows that this host wrote before it joined have keys from the ranges of its former ID.
        let (own, former) = (context.node.configuration.actor, past.formerActor)
        let earlier = published.filter { $0.node == former }
        for other in published where other.node != own {
            let isOwn = ownRanges.contains(where: other.overlaps)
            guard isOwn || other.node != former && earlier.contains(where: other.overlaps) else { continue }
            let wasSettled =
                isFirst && (!isOwn || published.contains { $0.isRetired && $0.width == other.width && $0.span.overlaps(other.span) })
            guard knownOverlaps.insert([other.node: other.name]).inserted, !wasSettled else { continue }
            report(
                "this node and node \(other.node) both claimed the \(other.width.typeName) identity values \(other.values.lowerBound) to "
                    + "\(other.values.upperBound), so the ranges overlap and rows that got the same key have been merged. One of the "
                    + "nodes has moved to a new range: check the tables with such keys, then restart the agent to clear this problem",
                in: context)
        }
    }

    private func report(_ problem: String, in context: any ControllerContext) {
        context.log(.warning, problem)
        guard problems.count < Self.problemLimit else { return }
        problems.append(Symptom(.other, problem, about: "\(Symptom.identitiesSubject) \(problems.count)"))
    }

    // MARK: The record

    /// It compares with the record each time, because one from before a restore may have replaced the current one.
    private func publish(in context: any ControllerContext) {
        let (node, own) = (context.node, context.node.configuration.actor)
        let published = given?.published.filter { $0.node == own } ?? []
        // Until the wait for a peer is over, the record could replace one with lost claims.
        guard !isPublishing, given?.isUsable == true, !ownRanges.allSatisfy({ range in published.contains { $0.covers(range) } }) else {
            return
        }
        // A member without cluster records would defer the change, and then not be ready.
        let canFollow = node.members.allSatisfy {
            !$0.state.isPresent || $0.record.actor == own || $0.attributes.features.contains(.clusterRecords)
        }
        guard canFollow, mayWrite(), context.now >= nextAttempt ?? context.now else {
            return context.wake(self, at: context.now + Self.retryInterval)
        }
        isPublishing = true
        let record = ClusterRecord(kind: .identityRanges, key: own.hexadecimal, value: Array(IdentityRange.encode(ownRanges).utf8))
        context.write(.urgent) { store, versions throws(StoreError) in
            versions.chunks = try store.changeClusterRecords([.put(record)]).chunks
        } then: { [self] result, context in
            isPublishing = false
            publicationFailure = nil
            if case .failure(let error) = result { (nextAttempt, publicationFailure) = (context.now + Self.interval, error) }
        }
    }
}
