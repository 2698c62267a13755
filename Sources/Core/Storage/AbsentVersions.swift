/// What is missing, as people are told: neither more than that, nor less. Sync does not ask this: it asks for everything that a peer has.
///
/// More would be numbers that their actor has skipped, as it does after a crash. A node cannot tell such a number from a version that it
/// lacks. But a peer that lacks the same one makes it likely, and a peer that has it proves the contrary.
///
/// Less would be what a look at the gaps alone does not show: what the store failed to take, and what came in part and then no further.
public struct AbsentVersions: Sendable {
    /// Ranges that are kept for the next start.
    static let keptRanges = 4_096

    /// Actors with gaps that one sketch makes us look at. Those that are gone keep theirs for ever.
    static let agreedActors = 256

    private let own: ActorID
    /// Missing here and at a peer.
    private var shared = SortedDictionary<ActorID, IntervalSet>()
    /// Versions of our own that a peer has and we have lost. Any other number that we lack is one that we skipped.
    private var lost = IntervalSet()
    /// Missing here, and a peer has or had them, whatever their actor says.
    private var seen = SortedDictionary<ActorID, IntervalSet>()
    /// What was to be written and was not.
    private var unstored = SortedDictionary<ActorID, IntervalSet>()
    /// The store refused what it was given last.
    private var isStoreFailing = false
    /// How much there was of versions in part at the last look, and those of which there was as much at the one before.
    private var parts: [ActorVersion: UInt64] = [:]
    private var stuck: [ActorVersion: UInt64] = [:]
    /// The last digest that was a peer's and our own at once.
    private var agreed: Fingerprint?
    /// Where the next look at actors with gaps begins.
    private var turn = 0
    /// Moves with each change.
    public private(set) var revision = 0

    package init(own: ActorID) { self.own = own }

    /// The versions of an actor that are missing here and may be elsewhere.
    ///
    /// - Parameter entry: what is known of the actor.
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
        return missing
    }

    /// Everybody of whom something is here, or should be, in ascending order.
    public func actors(beside ledger: VersionLedger) -> [ActorID] {
        let strangers = unstored.keys.filter { ledger[$0] == nil }
        return strangers.isEmpty ? ledger.actors : (ledger.actors + strangers).sorted()
    }

    /// Those of them of whom something may be missing, in no order that matters.
    package func doubtfulActors(beside ledger: VersionLedger) -> [ActorID] {
        ledger.scattered.filter { unstored[$0] == nil } + unstored.keys
    }

    /// A peer has this digest.
    package mutating func heard(_ digest: Fingerprint, _ ledger: VersionLedger) {
        guard digest == ledger.fingerprint, digest != agreed, ledger.mayHaveGaps else { return }
        agreed = digest
        agree(ledger) { _ in true }
    }

    /// A peer knows the same as we of the actors in some buckets.
    package mutating func agree(_ ledger: VersionLedger, where isEqual: (_ bucket: Int) -> Bool) {
        for actor in ledger.scattered where isEqual(VersionLedger.bucket(of: actor)) { agree(on: actor, ledger) }
    }

    /// A peer knows the same as we of all actors but these, which ascend. Of many with gaps each has its turn.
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

    // MARK: What the store did not take

    /// The store failed to write these chunks. Whatever peers have counts as missing until it writes again.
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

    /// To be called now and then: a version in part to which nothing has come since the last time is missing. Those whose parts are all
    /// here wait for something else.
    package mutating func look(at ledger: VersionLedger) {
        for (actor, versions) in unstored {
            var rest = IntervalSet()
            for range in versions.ranges { rest.insert(ledger[actor]?.incomplete(in: range) ?? IntervalSet(range)) }
            unstored[actor] = rest.isEmpty ? nil : rest
        }
        let former = parts
        let wasStuck = stuck
        (parts, stuck) = ([:], [:])
        guard ledger.mayHaveGaps else { return }
        for actor in ledger.scattered {
            for (version, partial) in ledger[actor]?.partials ?? SortedDictionary() where !partial.missing.isEmpty {
                let name = ActorVersion(actor, version)
                let count = partial.received.count
                parts[name] = count
                if former[name] == count { stuck[name] = count }
            }
        }
        if stuck != wasStuck { revision += 1 }
    }

    // MARK: What actors say

    /// A process has started, and may say what it skipped. Its next one will say something else.
    package mutating func memberSpoke(_ actor: ActorID, _ life: MemberLife?) {
        revision += 1
        guard actor != own, let skipped = skipped(by: actor, life), skipped.ranges.count <= Self.keptRanges else { return }
        shared[actor] = skipped
    }

    /// All that an actor is known to have skipped, together with what its process says.
    private func skipped(by actor: ActorID, _ life: MemberLife?) -> IntervalSet? {
        guard let life, life.floor > life.head else { return nil }
        var skipped = IntervalSet((life.head + 1)...life.floor)
        if let seen = seen[actor] { skipped.remove(seen) }
        skipped.insert(shared[actor] ?? IntervalSet())
        return skipped
    }

    /// The same, with the numbers that members say they skipped when their processes started.
    package func believing(_ members: [Member]) -> AbsentVersions {
        var result = self
        for member in members where member.record.actor != own {
            guard let skipped = skipped(by: member.record.actor, member.attributes.life) else { continue }
            result.shared[member.record.actor] = skipped
        }
        return result
    }

    // MARK: From one start to the next

    /// What `recall` takes.
    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        var rest = Self.keptRanges
        for (actor, versions) in zip(shared.keys, shared.values) where versions.ranges.count <= rest {
            rest -= versions.ranges.count
            bytes += Self.bytes(of: actor, versions)
        }
        return bytes
    }

    /// What `recall` takes of one actor; it may follow what there is of others.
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

    /// Takes what an earlier process knew. What makes no sense, and what is behind it, is left out.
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
            if let gaps = ledger[actor]?.gaps { set(actor, versions.intersection(gaps)) }
        }
    }

    /// These are missing at a peer, too.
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
