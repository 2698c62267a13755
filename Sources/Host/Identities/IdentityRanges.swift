import PatinaProtocol

/// Another node that may claim identity ranges.
package struct IdentityRival: Hashable, Sendable {
    package var actor: ActorID
    package var isPresent = true
    /// Empty if they are not known.
    package var features: MemberFeatures = .standings

    package init(_ actor: ActorID) { self.actor = actor }
}

/// One node's view of who uses which ranges, and its choice of new ones.
///
/// A claim is used before it is published, so it must be right without an answer from anyone. Each zone therefore belongs to the node with
/// the highest hash for it. Two nodes that know each other cannot both win a zone, whichever other nodes each of them knows. Within its
/// zones a node starts at random, which protects it from nodes that it does not know, and from claims that it has lost.
struct IdentityRanges {
    /// The most ranges of one width that a node claims.
    static let countLimit = 1_024

    let node: ActorID
    /// The node has no bootstrap addresses, or had none when it met its first peer.
    var isFounder: Bool
    /// The node has given up ranges because its files might not be the newest. It may have had none in them to retire.
    var hasLostPast = false
    var own: [IdentityRange] = []
    var foreign: [IdentityRange] = []
    var rivals: [IdentityRival] = []
    /// Differs between two starts from the same files.
    var salt: UInt64 = 0
    /// The ranges that this process has claimed. Never iterated.
    private var newClaims: Set<IdentityRange.Name> = []

    init(node: ActorID, isFounder: Bool, salt: UInt64) { (self.node, self.isFounder, self.salt) = (node, isFounder, salt) }

    /// A node that has lost part of its past may have claimed the low values in it.
    private var mayCountFromOne: Bool {
        isFounder && !hasLostPast && !own.contains(where: \.isRetired)
            && !rivals.contains { $0.features.contains(.founder) && $0.actor < node }
    }

    /// A node that is a cluster of its own counts without gaps, as PostgreSQL does.
    var isGapless: Bool { rivals.isEmpty && foreign.isEmpty && mayCountFromOne }

    func usable(_ width: IdentityWidth) -> [IdentityRange] {
        own.filter { $0.width == width && !$0.isRetired }.sorted { $0.span.lowerBound < $1.span.lowerBound }
    }

    func owns(_ value: Int64, _ width: IdentityWidth) -> Bool {
        own.contains { $0.width == width && !$0.isRetired && $0.span.contains(value) }
    }

    /// Whether an earlier start from the same files could hand out the same values.
    func isPredictable(_ width: IdentityWidth) -> Bool {
        own.contains { $0.width == width && !$0.isRetired && ($0.block == 0 || !newClaims.contains($0.name)) }
    }

    /// The lowest value at or above `lowest` that this node may use. Claims a range if necessary, and returns nil if none is left.
    mutating func value(from lowest: Int64, _ width: IdentityWidth) -> Int64? {
        if owns(lowest, width) { return lowest }
        guard let range = range(from: lowest, width) else { return nil }
        if let index = own.firstIndex(where: { $0.name == range.name }) {
            own[index] = range
        } else {
            own.append(range)
            newClaims.insert(range.name)
        }
        return max(lowest, range.values.lowerBound)
    }

    /// The range from which `value(from:_:)` would take its value: an old one, one that has grown, or a new one.
    func range(from lowest: Int64, _ width: IdentityWidth) -> IdentityRange? {
        guard lowest <= width.maximum else { return nil }
        let (usable, block) = (usable(width), lowest / width.blockSize)
        let later = usable.first { $0.span.upperBound > lowest }
        if later?.span.contains(lowest) == true { return later }
        let claims = (own + foreign).filter { $0.width == width }
        if block == 0 ? mayCountFromOne : isGapless, !claims.contains(where: { $0.block == block }) {
            return IdentityRange(node: node, width: width, span: block * width.blockSize..<(block + 1) * width.blockSize)
        }
        if let later { return later }
        guard own.count(where: { $0.width == width }) < Self.countLimit else { return nil }

        // A sequence that has used up a range goes on nearby, which leaves it the most room.
        let previous = usable.last.flatMap { lowest - $0.span.upperBound < width.blockSize ? $0 : nil }
        let start = previous == nil ? randomStart(from: lowest, width) : lowest
        let taken = claims.map(\.span).sorted { ($0.lowerBound, $0.upperBound) < ($1.lowerBound, $1.upperBound) }
        // The zones of absent nodes are used last.
        for rivals in [rivals, rivals.filter(\.isPresent)] {
            for from in start == lowest ? [lowest] : [start, lowest] {
                guard let gap = firstGap(from: from, width, taken: taken, rivals: rivals, keepsOffset: from != lowest) else { continue }
                let end = min(gap.lowerBound + (previous?.size ?? width.unitSize), gap.upperBound)
                let grows = previous.map { canGrow($0, to: gap.lowerBound, taken: taken) } ?? false
                return IdentityRange(node: node, width: width, span: (grows ? previous?.span.lowerBound ?? 0 : gap.lowerBound)..<end)
            }
        }
        return nil
    }

    /// A large increment skips values. They become part of the range, so that not every value needs a range of its own.
    private func canGrow(_ range: IdentityRange, to start: Int64, taken: [Range<Int64>]) -> Bool {
        let (end, width) = (range.span.upperBound, range.width)
        guard end <= start, start / width.blockSize == range.block else { return false }
        return end == start || end / width.zoneSize == start / width.zoneSize && !taken.contains { $0.overlaps(end..<start) }
    }

    /// In the lower half of what is left, which leaves room above it.
    private func randomStart(from lowest: Int64, _ width: IdentityWidth) -> Int64 {
        let hash = Self.hash(node, salt &+ UInt64(own.count { $0.width == width }) << 32 &+ UInt64(width.rawValue))
        let first = max(lowest, width.blockSize)
        return first + Int64(hash % UInt64(max(1, (width.maximum - first) / 2)))
    }

    /// The first unclaimed values in a zone of this node, in whole units from the one that has `value`.
    ///
    /// - Parameters:
    ///   - taken: sorted by their starts.
    ///   - keepsOffset: a later zone is entered at the offset of `value`. Otherwise most random starts would end up at the few zone starts.
    private func firstGap(
        from value: Int64, _ width: IdentityWidth, taken: [Range<Int64>], rivals: [IdentityRival], keepsOffset: Bool = false
    ) -> Range<Int64>? {
        let offset = keepsOffset ? value % width.zoneSize / width.unitSize * width.unitSize : 0
        let avoided = Set(rivals.filter { !$0.features.contains(.standings) }.map { width.preferredBlock(of: $0.actor) })
        var (position, taken) = (max(value / width.unitSize * width.unitSize, width.blockSize), taken[...])
        while position <= width.maximum {
            let zone = position / width.zoneSize
            if let claim = taken.first, claim.lowerBound < position + width.unitSize {
                position = max(position, (claim.upperBound + width.unitSize - 1) / width.unitSize * width.unitSize)
                taken.removeFirst()
            } else if avoided.contains(position / width.blockSize) || !wins(zone, against: rivals) {
                position = (zone + 1) * width.zoneSize + offset
            } else {
                return position..<min((zone + 1) * width.zoneSize, taken.first?.lowerBound ?? .max)
            }
        }
        return nil
    }

    private func wins(_ zone: Int64, against rivals: [IdentityRival]) -> Bool {
        let own = (Self.hash(node, UInt64(zone)), node)
        return rivals.allSatisfy { (Self.hash($0.actor, UInt64(zone)), $0.actor) < own }
    }

    /// All releases must compute the same.
    private static func hash(_ node: ActorID, _ number: UInt64) -> UInt64 {
        var hasher = Fingerprint.Hasher(seed: number)
        hasher.combine(node.high)
        hasher.combine(node.low)
        return hasher.finish().low
    }

    /// The last value that a range could grow to in its block.
    func reach(of range: IdentityRange) -> Int64 {
        let above = foreign.lazy.filter { $0.width == range.width && $0.span.lowerBound >= range.span.upperBound }.map(\.span.lowerBound)
        return min(above.min() ?? .max, (range.block + 1) * range.width.blockSize) - 1
    }

    /// Whether most values are claimed, or this node is near the end of those that it can get.
    func runsLow(_ width: IdentityWidth) -> Bool {
        let claimed = (own + foreign).lazy.filter { $0.width == width }.reduce(0) { $0 &+ $1.size }
        if claimed >= width.maximum / 4 * 3 || own.count(where: { $0.width == width }) >= Self.countLimit / 8 * 7 { return true }
        guard let end = usable(width).last?.span.upperBound else { return false }
        let nextZone = (end + width.zoneSize - 1) / width.zoneSize * width.zoneSize
        return end >= width.maximum / 8 * 7 || firstGap(from: nextZone, width, taken: [], rivals: rivals.filter(\.isPresent)) == nil
    }

    /// Adds the ranges that the cluster lists for this node.
    ///
    /// - Parameter usable: whether the values that this node did not know of may be used.
    mutating func adopt(_ published: [IdentityRange], usable: Bool) {
        for var range in published where range.node == node {
            if let index = own.firstIndex(where: { $0.name == range.name }) {
                // A clone lists each new claim of this node as retired. Following it would use up the ranges.
                if range.isRetired && !newClaims.contains(range.name) || range.size > own[index].size && !usable {
                    own[index].isRetired = true
                }
                if range.size > own[index].size { own[index].span = range.span }
            } else {
                if !usable { range.isRetired = true }
                own.append(range)
            }
        }
    }

    /// Of two nodes with overlapping ranges, the one with the higher ID moves on. An earlier release never moves for a part of a block.
    mutating func retireOverlapping() {
        for (index, range) in own.enumerated() where !range.isRetired {
            own[index].isRetired = foreign.contains { other in
                other.overlaps(range) && !other.isRetired
                    && (other.isWholeBlock == range.isWholeBlock ? other.node < node : other.isWholeBlock)
            }
        }
    }
}
