import PatinaProtocol
import PatinaStore
import Synchronization

/// Hands out the values of all sequences on one node.
///
/// Counters are saved ahead of their use, so a value is never handed out twice, and a restart leaves a gap.
package final class IdentityAllocator: Sendable {
    /// The most counters that are kept. The least recently used one is dropped, and is recovered from its table when it is needed again.
    package static let counterLimit = 4_096
    /// The most values that one save reserves.
    static let reservationLimit: Int64 = 4_096

    private struct Counter {
        /// A lower bound. The next value is also at least one increment above `last`.
        var next: Int64
        /// Values below this one are covered by the saved state.
        var reserved: Int64
        var last: Int64?
        var issued: Int64 = 0
        var lastUse = 0
        /// The counter comes from a probe and was never used. It is not saved, because rows may be loaded before its first use.
        var isProvisional = false
        /// Rows with their own keys may have been loaded, so the table is probed again.
        var needsProbe = false
    }

    private struct State {
        var ranges: IdentityRanges
        var lineage: UInt64
        /// The node has stopped waiting for its peers, and has neither caught up nor retired its ranges since.
        var isUnverified = false
        var hasRetired = false
        /// The start of the range that the probes of each width have assumed, while none is claimed. Never iterated.
        var plans: [IdentityWidth: (from: Int64, start: Int64?)] = [:]
        var counters: [String: Counter] = [:]
        var savedRanges: [IdentityRange] = []
        var uses = 0
        /// Changes when a counter is removed or needs a probe, so that probing starts again.
        var generation = 0
        /// The records of the local database have been read. Own ranges that appear later were claimed by a lost past, or by a copy.
        var hasReadRecords = false
        /// This process has handed out values that an earlier start from the same files may have handed out too.
        var mayHaveRepeated = false
        var versions: VersionCount?
        /// The node has had peers without having bootstrap addresses. It stays the founder when it gets some.
        var hasFounded = false
        /// The counters of the transaction that is committing. It holds the writer, so there is only one.
        var committing: [PendingCounter] = []

        mutating func noteIssued(_ width: IdentityWidth) { mayHaveRepeated = mayHaveRepeated || ranges.isPredictable(width) }

        mutating func retireRanges(at floor: UInt64) {
            for index in ranges.own.indices { ranges.own[index].isRetired = true }
            (ranges.hasLostPast, hasRetired, isUnverified) = (true, true, false)
            (counters, versions) = ([:], VersionCount(retiredAt: floor, floor: floor, count: 0))
            generation += 1
        }

        /// Probes again if another node has taken the range that unused counters were probed for.
        mutating func reviewPlans() {
            let isOutdated = IdentityWidth.allCases.contains { width in
                plans[width].map { ranges.range(from: $0.from, width)?.span.lowerBound != $0.start } ?? false
            }
            guard isOutdated else { return }
            // unordered: the result is a dictionary too.
            (plans, counters) = ([:], counters.filter { !$0.value.isProvisional })
            generation += 1
        }

        func canContinue(from value: Int64, _ width: IdentityWidth) -> Bool { ranges.isGapless || ranges.owns(value, width) }
    }

    /// The saved counters belong to a database that has since been restored or copied, so `retireRanges` must be called.
    package let isOutdated: Bool
    /// As the previous process saved it.
    package let previousVersions: VersionCount?
    /// False while the node waits for its peers to tell whether its files are the newest. Statements that may need a value wait too.
    package let isUsable = Atomic(true)
    /// Changes with `ownRanges`, and can be read without the lock.
    let revision = Atomic(0)
    private let state: Mutex<State>
    private let save: @Sendable (String) throws -> Void
    private let rangesChanged: @Sendable () -> Void

    /// - Parameters:
    ///   - isFounder: whether the node has no bootstrap addresses.
    ///   - lineage: changes when the database is restored or copied.
    ///   - isNewActor: the node's ID has no past, so `lineage` says nothing about it.
    ///   - salt: differs between two starts from the same files.
    ///   - saved: the text that `save` was last given. It is ignored if it belongs to another node.
    ///   - save: stores a text durably before it returns.
    ///   - rangesChanged: called after `ownRanges` changed. It must not call the allocator.
    package init(
        node: ActorID, isFounder: Bool, lineage: UInt64 = 0, isNewActor: Bool = false, salt: UInt64 = 0, saved: String? = nil,
        save: @escaping @Sendable (String) throws -> Void = { _ in }, rangesChanged: @escaping @Sendable () -> Void = {}
    ) {
        var state = State(ranges: IdentityRanges(node: node, isFounder: isFounder, salt: salt), lineage: lineage)
        var lines = (saved ?? "").split(separator: "\n", omittingEmptySubsequences: false)
        if lines.first != Self.header(node)[...] { lines = [] }
        if lines.count >= 2 {
            state.ranges.own = IdentityRange.decode(String(lines[1]), node: node)
            state.savedRanges = state.ranges.own
            for fields in lines.dropFirst(2).map({ $0.split(separator: " ") }) where fields.count == 2 {
                guard let next = Int64(fields[1]), (1...1 << 54).contains(next) else { continue }
                state.counters[String(fields[0])] = Counter(next: next, reserved: next)
            }
        }
        let savedLineage = lines.first { $0.hasPrefix(Self.lineagePrefix) } ?? "\(Self.lineagePrefix)0"
        isOutdated = savedLineage != "\(Self.lineagePrefix)\(lineage)" && !(isNewActor && lines.isEmpty)
        state.hasFounded = lines.contains(Self.founderLine[...])
        state.ranges.isFounder = isFounder || state.hasFounded
        let numbers = lines.first { $0.hasPrefix(Self.versionsPrefix) }?.split(separator: " ").compactMap { UInt64($0) } ?? []
        previousVersions = numbers.count == 3 ? VersionCount(retiredAt: numbers[0], floor: numbers[1], count: numbers[2]) : nil
        state.ranges.hasLostPast = previousVersions?.retiredAt ?? 0 > 0
        self.state = Mutex(state)
        (self.save, self.rangesChanged) = (save, rangesChanged)
    }

    private static func header(_ node: ActorID) -> String { "patina-identities 1 \(node.hexadecimal)" }
    /// These lines have more than two fields, so that earlier releases do not take them for counters.
    private static let (lineagePrefix, versionsPrefix, founderLine) = ("database lineage ", "own versions ", "founded the cluster")

    package var ownRanges: [IdentityRange] { state.withLock { $0.ranges.own } }
    package var allRanges: [IdentityRange] { state.withLock { $0.ranges.own + $0.ranges.foreign } }

    /// Tells the allocator which ranges the cluster's records list, including this node's own.
    package func update(published: [IdentityRange]) {
        let changed = state.withLock { state in
            let (node, before) = (state.ranges.node, state.ranges.own)
            state.ranges.foreign = published.filter { $0.node != node }
            state.ranges.adopt(published, usable: !state.hasReadRecords)
            state.hasReadRecords = true
            state.ranges.retireOverlapping()
            state.reviewPlans()
            return state.ranges.own != before
        }
        if changed { noteRanges() }
    }

    private func noteRanges() {
        revision.add(1, ordering: .releasing)
        rangesChanged()
    }

    /// Why the ranges were retired.
    enum Retirement: Sendable {
        /// The database was restored or copied, which the start has noticed.
        case restored
        /// Peers have returned lost writes, before this node used a value that it may have used then.
        case inTime
        case tooLate
    }

    /// The previous process ended between the return of lost writes and its next look at them, or never looked.
    private func hasUnhandledLoss(_ past: DatabasePast) -> Bool {
        previousVersions.map { past.versionCount(above: $0.retiredAt, upTo: $0.floor) > $0.count } ?? false
    }

    /// Call it before the node starts, even if nothing will use the allocator. Once the node has synced, its database no longer shows which
    /// of its own versions it had lost.
    package func noteStart(_ past: DatabasePast) {
        guard !isOutdated, !hasUnhandledLoss(past) else { return }
        let retiredAt = previousVersions?.retiredAt ?? 0
        let count = past.versionCount(above: retiredAt, upTo: past.floor)
        keepRanges(with: VersionCount(retiredAt: retiredAt, floor: past.floor, count: count))
    }

    /// Retires the ranges if the files show that they are out of date.
    func reviewSavedRanges(against past: DatabasePast) -> Retirement? {
        if isOutdated {
            _ = retireRanges(at: past.floor)
            return .restored
        }
        if hasUnhandledLoss(past) {
            // A process that saved no range has handed out no value.
            return retireRanges(after: state.withLock { $0.savedRanges.isEmpty } ? .recovered : .writtenOver, at: past.floor)
        }
        noteStart(past)
        return nil
    }

    func retireRanges(after loss: DatabasePast.Loss, at floor: UInt64) -> Retirement {
        retireRanges(at: floor) || loss == .writtenOver && !ownRanges.isEmpty ? .tooLate : .inTime
    }

    /// Whether `retireRanges(after:at:)` would be too late now.
    func isTooLate(after loss: DatabasePast.Loss) -> Bool {
        state.withLock { $0.mayHaveRepeated } || loss == .writtenOver && !ownRanges.isEmpty
    }

    /// Saves what the next process needs to notice a loss that this one has no time to handle.
    package func keepRanges(with versions: VersionCount) {
        state.withLock { state in
            state.versions = versions
            // Even a node without ranges may have lost some, unless this is its first start.
            guard versions.floor > 0 || !state.ranges.own.isEmpty else { return }
            // After a failure, the first value of this process is saved with it.
            if versions != previousVersions { try? store(&state) }
        }
    }

    /// Gives up all ranges and counters, because values may have been handed out that the counters do not cover.
    ///
    /// - Parameter floor: this process uses the version numbers above this one.
    /// - Returns: whether this process may have repeated such values.
    package func retireRanges(at floor: UInt64) -> Bool {
        state.withLock { state in
            state.retireRanges(at: floor)
            // After a failure, the next value is saved with the ranges before it is handed out.
            try? store(&state)
            return state.mayHaveRepeated
        }
    }

    package func update(rivals: [IdentityRival]) {
        state.withLock { state in
            state.ranges.rivals = rivals
            state.reviewPlans()
            guard state.ranges.isFounder, !state.hasFounded, !rivals.isEmpty else { return }
            state.hasFounded = true
            try? store(&state)
        }
    }

    /// A node that has not caught up cannot believe its counters. It gives up its ranges, but only once a statement needs a value.
    package func setVerified(_ isVerified: Bool) {
        state.withLock { state in
            guard state.isUnverified != (!isVerified && !state.hasRetired) else { return }
            state.isUnverified.toggle()
            state.generation += 1
        }
    }

    /// Every use of a counter goes through this.
    private func withTrustedState<Result>(_ body: (inout State) throws -> Result) rethrows -> Result {
        try state.withLock { state in
            // The next value is saved together with the retirement.
            if state.isUnverified { state.retireRanges(at: max(state.versions?.floor ?? 0, 1)) }
            return try body(&state)
        }
    }

    /// The widths whose values are running out.
    var scarceWidths: [IdentityWidth] { state.withLock { IdentityWidth.allCases.filter($0.ranges.runsLow) } }

    package var generation: Int { state.withLock { $0.generation } }

    /// Call it before `probes`. An unused counter is probed again, because rows that were loaded on another node may have arrived since.
    /// A node that has always been alone ignores rows with their own keys, as PostgreSQL does.
    package func willUse(_ sequence: some IdentitySequence) {
        state.withLock { state in
            guard state.counters[sequence.key]?.isProvisional == true, state.hasFounded || !state.ranges.isGapless, sequence.column != nil
            else { return }
            state.counters[sequence.key]?.needsProbe = true
            state.generation += 1
        }
    }

    /// The queries for those sequences whose counters are unknown, for example because the saved state was lost.
    package func probes(for sequences: [some IdentitySequence]) -> [IdentityProbe] {
        guard !sequences.isEmpty else { return [] }
        return state.withLock { state in
            // The statement may need no value, and a new range has no rows yet.
            guard !state.isUnverified else { return [] }
            return sequences.compactMap { state.counters[$0.key]?.needsProbe ?? true ? Self.probe(for: $0, in: &state) : nil }
        }
    }

    private static func probe(for sequence: some IdentitySequence, in state: inout State) -> IdentityProbe? {
        guard let owner = sequence.column else { return nil }
        // Nothing is claimed yet, because the statement may not need this sequence.
        var ranges = state.ranges.usable(sequence.width)
        if let next = state.ranges.range(from: sequence.start, sequence.width), !ranges.contains(next) {
            state.plans[sequence.width] = (sequence.start, next.span.lowerBound)
            ranges.insert(next, at: ranges.count { $0.span.lowerBound < next.span.lowerBound })
        }
        let (table, column) = (quoted(owner.table), quoted(owner.name))
        let maxima = ranges.suffix(32).reversed().map { range -> String in
            let (first, last) = (range.values.lowerBound, state.ranges.reach(of: range))
            let rows = "FROM \(table) WHERE \(column) BETWEEN"
            // Imported keys that fill a range go on in the next ones. The upper half of the type is left out, so that one
            // very large key does not exhaust the sequence.
            let isFull = "EXISTS (SELECT 1 \(rows) \(last - (last - first + 1) / 16) AND \(last))"
            let end = "CASE WHEN \(isFull) THEN \(max(last, sequence.width.maximum / 2)) ELSE \(last) END"
            return "(SELECT max(\(column)) \(rows) \(first) AND \(end)), "
        }
        return IdentityProbe(sql: "SELECT coalesce(\(maxima.joined())NULL, NULL)", sequence: sequence)
    }

    /// Sets the counter from the result of the probe. `highest` is nil if the query failed, and the counter then stays unknown.
    package func seed(_ probe: IdentityProbe, highest: Value?) {
        guard let highest else { return }
        state.withLock { state in
            let start = probe.sequence.start
            var counter = state.counters[probe.sequence.key] ?? Counter(next: start, reserved: start, isProvisional: true, needsProbe: true)
            guard counter.needsProbe else { return }
            (counter.next, counter.needsProbe) = (max(counter.next, probe.value(after: highest)), false)
            Self.put(counter, for: probe.sequence, in: &state)
        }
    }

    package func next(_ sequence: some IdentitySequence) throws -> Int64 {
        try withTrustedState { state in
            var counter = state.counters[sequence.key] ?? Counter(next: sequence.start, reserved: sequence.start)
            // The increment may have changed since the last value.
            let lowest = max(counter.next, counter.last.map { $0 + sequence.increment } ?? 1)
            guard let value = state.ranges.value(from: lowest, sequence.width) else { throw IdentityError.exhausted }
            (counter.next, counter.last, counter.issued) = (value + 1, value, counter.issued + 1)
            let needsSave = value >= counter.reserved || state.ranges.own != state.savedRanges
            counter.isProvisional = false
            if needsSave {
                let count = min(max(counter.issued, 32), Self.reservationLimit, sequence.width.blockSize / 16)
                counter.reserved = value + min(count * sequence.increment, max(sequence.increment, Self.reservationLimit))
            }
            try replace(counter, for: sequence, in: &state, saves: needsSave)
            state.noteIssued(sequence.width)
            return value
        }
    }

    /// `setval`. The node cannot continue from a value outside its ranges. Such a call usually follows a load of rows, as in a dump,
    /// so the counter moves past the rows that the table then has.
    package func set(_ sequence: some IdentitySequence, to value: Int64, isCalled: Bool) throws {
        try withTrustedState { state in
            guard state.canContinue(from: value, sequence.width) else {
                state.counters[sequence.key]?.needsProbe = true
                state.generation += 1
                return
            }
            let next = isCalled ? value + sequence.increment : value
            try replace(Counter(next: value, reserved: next, last: isCalled ? value : nil), for: sequence, in: &state, saves: true)
        }
    }

    package func last(_ sequence: some IdentitySequence) -> Int64? { state.withLock { $0.counters[sequence.key]?.last } }

    // MARK: Counters of open transactions

    /// Whether this node can hand out `value`, now or after claiming its range.
    package func canContinue(_ sequence: some IdentitySequence, from value: Int64) -> Bool {
        withTrustedState { $0.canContinue(from: value, sequence.width) }
    }

    /// Nil if the sequence belongs to no column.
    package func probe(for sequence: some IdentitySequence) -> IdentityProbe? { withTrustedState { Self.probe(for: sequence, in: &$0) } }

    package func next(_ sequence: some IdentitySequence, from pending: inout PendingCounter) throws -> Int64 {
        let value = try withTrustedState { [lowest = pending.value(increment: sequence.increment)] state in
            guard let value = state.ranges.value(from: lowest, sequence.width) else { throw IdentityError.exhausted }
            do { if state.ranges.own != state.savedRanges { try store(&state) } } catch { throw IdentityError.unsaved(error) }
            state.noteIssued(sequence.width)
            return value
        }
        pending = PendingCounter(sequence, at: value, isCalled: true)
        return value
    }

    /// Call it before the commit. It saves the higher of each old and new counter, which is safe whether or not the commit happens.
    package func prepare(_ changed: [PendingCounter]) throws {
        try state.withLock { state in
            state.committing = changed.filter { !$0.isProvisional }
            do { if !state.committing.isEmpty { try store(&state) } } catch {
                state.committing = []
                throw IdentityError.unsaved(error)
            }
        }
    }

    /// Call it after `prepare`, once the transaction has ended, and before the next write.
    package func finish(_ changed: [PendingCounter], isCommitted: Bool) {
        state.withLock { state in
            let needsSave = !isCommitted || changed.contains { state.counters[$0.sequence.key]?.isProvisional == false }
            for pending in changed where isCommitted {
                let counter = Counter(
                    next: pending.next, reserved: pending.reserved, last: pending.last, isProvisional: pending.isProvisional,
                    needsProbe: pending.needsProbe)
                Self.put(counter, for: pending.sequence, in: &state)
            }
            state.committing = []
            state.generation += 1
            // After a failure, the file keeps counters that are too high, which only leaves a gap.
            if needsSave { try? store(&state) }
        }
    }

    // MARK: Saving

    private func replace(_ counter: Counter, for sequence: some IdentitySequence, in state: inout State, saves: Bool) throws {
        let previous = state.counters[sequence.key]
        Self.put(counter, for: sequence, in: &state)
        guard saves else { return }
        do { try store(&state) } catch {
            state.counters[sequence.key] = previous
            throw IdentityError.unsaved(error)
        }
    }

    private func store(_ state: inout State) throws {
        var lines = [Self.header(state.ranges.node), IdentityRange.encode(state.ranges.own)]
        // unordered: the result is a dictionary too.
        var reserved = state.counters.filter { !$0.value.isProvisional }.mapValues(\.reserved)
        for pending in state.committing { reserved[pending.sequence.key] = max(reserved[pending.sequence.key] ?? 0, pending.reserved) }
        // unordered: sorted afterwards.
        lines += reserved.map { "\($0.key) \($0.value)" }.sorted()
        if state.lineage != 0 { lines.append("\(Self.lineagePrefix)\(state.lineage)") }
        if state.hasFounded { lines.append(Self.founderLine) }
        if let versions = state.versions { lines.append("\(Self.versionsPrefix)\(versions.retiredAt) \(versions.floor) \(versions.count)") }
        try save(lines.joined(separator: "\n") + "\n")
        if state.savedRanges != state.ranges.own { noteRanges() }
        state.savedRanges = state.ranges.own
    }

    private static func put(_ counter: Counter, for sequence: some IdentitySequence, in state: inout State) {
        state.uses += 1
        state.counters[sequence.key] = counter
        state.counters[sequence.key]?.lastUse = state.uses
        // unordered: the keys break a tie.
        guard state.counters.count > counterLimit,
            let oldest = state.counters.min(by: { ($0.value.lastUse, $0.key) < ($1.value.lastUse, $1.key) })
        else { return }
        state.counters[oldest.key] = nil
        state.generation += 1
    }
}
