/// Tracks which versions to report to operators as missing. Sync does not use it: sync requests everything that a peer has.
///
/// The ledger's gaps overstate what is missing, because an actor skips version numbers after a crash. A node cannot distinguish a skipped
/// number from a missing version. But a peer with the same gap makes a skip likely, and a peer that has the version rules it out.
///
/// The gaps also understate it: they show neither versions that the store failed to write, nor partial versions that have stopped arriving.
public struct AbsentVersions: Sendable {
    /// The maximum number of ranges that are persisted for the next start.
    static let keptRanges = 4_096

    /// The maximum number of actors with gaps that are examined per sketch. Actors that have left keep their gaps forever.
    static let agreedActors = 256

    private let own: ActorID
    /// Versions that are missing both here and at a peer, and so were probably skipped.
    private var shared = SortedDictionary<ActorID, IntervalSet>()
    /// This node's own versions that a peer has and this node has lost. Any other gap in its own versions was skipped.
    private var lost = IntervalSet()
    /// Versions that are missing here and that a peer has or had, even if their actor claims to have skipped them.
    private var seen = SortedDictionary<ActorID, IntervalSet>()
    /// Versions that the store should have written and did not.
    private var unstored = SortedDictionary<ActorID, IntervalSet>()
    /// The store's last write failed.
    package private(set) var isStoreFailing = false
    /// Versions that were lost with their writer. They do not count as missing.
    package private(set) var writtenOff = VersionSets()
    /// The size of each partial version at the last check, and the versions that had not grown since the check before.
    private var parts: [ActorVersion: UInt64] = [:]
    private var stuck: [ActorVersion: UInt64] = [:]
    /// The last digest that this node shared with a peer.
    private var agreed: Fingerprint?
    /// The round-robin position among the actors with gaps.
    private var turn = 0
    /// Increases with every change.
    public private(set) var revision = 0

    package init(own: ActorID) { self.own = own }

    /// The versions of an actor that are missing here and may exist elsewhere.
    ///
    /// - Parameter entry: the actor's ledger entry.
    public func missing(_ entry: LedgerEntry, of actor: ActorID) -> IntervalSet {
        var missing = entry.gaps
        if !missing.isEmpty {
            if actor == own { missing = missing.intersection(lost) } else if let shared = shared[actor] { missing.remove(shared) }
        }
        if let unstored = unstored[actor] { missing.insert(entry.lacking(unstored)) }
        if !stuck.isEmpty {
            for (version, partial) in entry.partials
            where stuck[ActorVersion(actor, version)] == partial.received.count { missing.insert(version) }
        }
        if !writtenOff.isEmpty, let versions = writtenOff[actor] { missing.remove(versions) }
        return missing
    }

    /// The versions of an actor that the store should have written, and that a peer is known to lack too.
    package func unstoredAndShared(_ entry: LedgerEntry, of actor: ActorID) -> IntervalSet {
        guard let unstored = unstored[actor], let shared = shared[actor] else { return IntervalSet() }
        return entry.lacking(unstored.intersection(shared))
    }

    /// The actors of which this node has versions or should have some, in ascending order.
    public func actors(beside ledger: VersionLedger) -> [ActorID] {
        let unknown = unstored.keys.filter { ledger[$0] == nil }
        return unknown.isEmpty ? ledger.actors : (ledger.actors + unknown).sorted()
    }

    /// The actors that may have missing versions, in no particular order.
    package func uncertainActors(beside ledger: VersionLedger) -> [ActorID] {
        ledger.scattered.filter { unstored[$0] == nil } + unstored.keys
    }

    /// Records a peer's digest. If it equals ours, the peer has the same gaps.
    package mutating func heard(_ digest: Fingerprint, _ ledger: VersionLedger) {
        guard digest == ledger.fingerprint, digest != agreed, ledger.mayHaveGaps else { return }
        agreed = digest
        agree(ledger) { _ in true }
    }

    /// Records that a peer's ledger equals ours in some buckets.
    package mutating func agree(_ ledger: VersionLedger, where isEqual: (_ bucket: Int) -> Bool) {
        for actor in ledger.scattered where isEqual(VersionLedger.bucket(of: actor)) { agree(on: actor, ledger) }
    }

    /// Records that a peer's ledger equals ours except for `others`, which must be ascending. If many actors have gaps, they are examined
    /// round-robin.
    package mutating func agree(_ ledger: VersionLedger, but others: [ActorID]) {
        for _ in 0..<min(ledger.scattered.count, Self.agreedActors) {
            turn = (turn + 1) % ledger.scattered.count
            let actor = ledger.scattered[turn]
            if others[others.partitioningIndex { $0 >= actor }...].first != actor { agree(on: actor, ledger) }
        }
    }

    private mutating func agree(on actor: ActorID, _ ledger: VersionLedger) {
        if actor != own, let gaps = ledger[actor]?.gaps, !gaps.isEmpty { share(gaps, of: actor, ledger) }
    }

    /// Records that a peer has `versions`, which this node lacks.
    package mutating func peerHas(_ versions: IntervalSet, of actor: ActorID, _ ledger: VersionLedger) {
        if isStoreFailing { note(unstored: versions, of: actor) }
        guard !versions.isEmpty else { return }
        guard actor != own else {
            lost.insert(versions)
            revision += 1
            return
        }
        if let known = shared[actor] { set(actor, known.subtracting(versions)) }
        if let known = writtenOff[actor] { writeOff(known.subtracting(versions), of: actor) }
        let gaps = ledger[actor]?.gaps ?? IntervalSet()
        var existing = (seen[actor] ?? IntervalSet()).intersection(gaps)
        existing.insert(versions.intersection(gaps))
        seen[actor] = existing.isEmpty ? nil : existing
    }

    /// Records that a peer whose highest version of `actor` is `head` lacks the versions in `gaps`.
    package mutating func peerLacks(_ gaps: IntervalSet, below head: UInt64, of actor: ActorID, _ ledger: VersionLedger) {
        guard actor != own, !gaps.isEmpty else { return }
        // This includes versions above our own head: once we have synced with this peer, its gaps will be ours too.
        let lacking = ledger[actor]?.incomplete(in: 1...head) ?? IntervalSet(1...head)
        var both = lacking.intersection(gaps)
        // A node that is catching up receives the newest versions first, so a gap that starts at version 1 proves nothing.
        if let first = both.ranges.first, first.lowerBound == 1 { both.remove(first) }
        if !both.isEmpty { share(both, of: actor, ledger) }
    }

    /// Replaces the versions of an actor that are lost.
    package mutating func writeOff(_ versions: IntervalSet, of actor: ActorID) {
        guard writtenOff[actor] ?? IntervalSet() != versions else { return }
        writtenOff[actor] = versions.isEmpty ? nil : versions
        revision += 1
    }

    // MARK: Failed writes

    /// Records that the store failed to write these chunks. Until it succeeds again, everything that only peers have counts as missing.
    package mutating func storeFailed(_ chunks: [ChunkID]) {
        isStoreFailing = true
        for chunk in chunks { note(unstored: IntervalSet(chunk.version...chunk.version), of: chunk.actor) }
    }

    /// The store refused these versions, or they were withheld from it. They are missing even if other members lack them too.
    package mutating func storeRefused(_ versions: IntervalSet, of actor: ActorID) { note(unstored: versions, of: actor) }

    /// No member holds these refused versions any more.
    package mutating func forgetRefusal(_ versions: IntervalSet, of actor: ActorID) {
        guard let rest = unstored[actor]?.subtracting(versions), rest != unstored[actor] else { return }
        unstored[actor] = rest.isEmpty ? nil : rest
        // The next equal digest shows that a peer lacks them too.
        agreed = nil
        revision += 1
    }

    package mutating func storeSucceeded() { isStoreFailing = false }

    private mutating func note(unstored versions: IntervalSet, of actor: ActorID) {
        var all = unstored[actor] ?? IntervalSet()
        all.insert(versions)
        guard all.ranges.count <= Self.keptRanges, all != unstored[actor] else { return }
        unstored[actor] = all
        revision += 1
    }

    /// Call this periodically. A partial version that has not grown since the last call counts as missing, unless it has all its chunks and
    /// is merely deferred.
    package mutating func look(at ledger: VersionLedger) {
        for (actor, versions) in unstored {
            var rest = IntervalSet()
            for range in versions.ranges { rest.insert(ledger[actor]?.incomplete(in: range) ?? IntervalSet(range)) }
            unstored[actor] = rest.isEmpty ? nil : rest
        }
        let previous = parts
        let wasStuck = stuck
        (parts, stuck) = ([:], [:])
        guard ledger.mayHaveGaps else { return }
        for actor in ledger.scattered {
            for (version, partial) in ledger[actor]?.partials ?? SortedDictionary() where !partial.missing.isEmpty {
                let name = ActorVersion(actor, version)
                let count = partial.received.count
                parts[name] = count
                if previous[name] == count { stuck[name] = count }
            }
        }
        if stuck != wasStuck { revision += 1 }
    }

    // MARK: Skipped versions

    /// Records the numbers that a newly started process advertises as skipped. Its next run will advertise different ones.
    package mutating func memberStarted(_ actor: ActorID, _ life: MemberLife?) {
        revision += 1
        guard actor != own, let skipped = skipped(by: actor, life), skipped.ranges.count <= Self.keptRanges else { return }
        shared[actor] = skipped
    }

    /// The numbers that an actor is known to have skipped, including those that its current process advertises.
    private func skipped(by actor: ActorID, _ life: MemberLife?) -> IntervalSet? {
        guard let life, life.floor > life.head else { return nil }
        var skipped = IntervalSet((life.head + 1)...life.floor)
        if let seen = seen[actor] { skipped.remove(seen) }
        skipped.insert(shared[actor] ?? IntervalSet())
        return skipped
    }

    /// Returns a copy that also excludes the numbers that `members` advertise as skipped.
    package func believing(_ members: [Member]) -> AbsentVersions {
        var result = self
        for member in members where member.record.actor != own {
            guard let skipped = skipped(by: member.record.actor, member.attributes.life) else { continue }
            result.shared[member.record.actor] = skipped
        }
        return result
    }

    // MARK: Persistence

    /// The encoding that `recall` reads.
    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        var rest = Self.keptRanges
        var all = shared
        for (actor, versions) in writtenOff { all.insert(versions, of: actor) }
        for (actor, versions) in zip(all.keys, all.values) where versions.ranges.count <= rest {
            rest -= versions.ranges.count
            bytes += Self.bytes(of: actor, versions)
        }
        return bytes
    }

    /// The encoding of one actor's skipped numbers. It may be appended to those of other actors.
    package static func bytes(of actor: ActorID, _ versions: IntervalSet) -> [UInt8] {
        guard !versions.isEmpty, versions.ranges.count <= keptRanges else { return [] }
        var writer = ByteWriter()
        writer.write(actor)
        writer.writeVarint(UInt64(versions.ranges.count))
        for range in versions.ranges {
            writer.writeVarint(range.lowerBound)
            writer.writeVarint(range.upperBound - range.lowerBound)
        }
        return writer.bytes
    }

    /// Restores what an earlier process knew. Decoding stops at the first invalid entry.
    package mutating func recall(_ bytes: [UInt8], _ ledger: VersionLedger) {
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            guard let actor = try? reader.readActor(), let count = try? reader.readVarint(), count <= UInt64(Self.keptRanges) else {
                return
            }
            var versions = IntervalSet()
            for _ in 0..<count {
                guard let first = try? reader.readVarint(), let length = try? reader.readVarint(), length <= .max - first else { return }
                versions.insert(first...(first + length))
            }
            guard let entry = ledger[actor] else { continue }
            set(actor, versions.intersection(entry.gaps))
            writeOff(versions.intersection(entry.unfinished), of: actor)
        }
    }

    /// Records that a peer lacks these versions too.
    private mutating func share(_ versions: IntervalSet, of actor: ActorID, _ ledger: VersionLedger) {
        var all = versions
        if let shared = shared[actor] { all.insert(shared) }
        if let entry = ledger[actor] { all.remove(entry.complete) }
        set(actor, all)
    }

    private mutating func set(_ actor: ActorID, _ versions: IntervalSet) {
        guard shared[actor] ?? IntervalSet() != versions else { return }
        shared[actor] = versions.isEmpty ? nil : versions
        revision += 1
    }
}
