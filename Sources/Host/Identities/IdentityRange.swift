import PatinaProtocol

/// The size of an identity column. Its values are divided into ranges of equal size, and a node hands out values of its own ranges only.
package enum IdentityWidth: Int, CaseIterable, Sendable {
    case small = 16
    case regular = 32
    case big = 64

    /// As PostgreSQL names the type.
    var typeName: String { self == .small ? "smallint" : self == .regular ? "integer" : "bigint" }
    /// The largest value of the type.
    package var typeMaximum: Int64 { .max >> (64 - rawValue) }
    /// The largest value that is handed out. JavaScript's numbers are exact up to 2^53 - 1.
    package var maximum: Int64 { min(typeMaximum, 1 << 53 - 1) }
    package var rangeSize: Int64 { self == .small ? 1 << 9 : self == .regular ? 1 << 21 : 1 << 30 }
    var rangeCount: Int64 { (maximum + 1) / rangeSize }

    /// The range that a node tries first. It is in the lower half, which leaves room above it, and it is never range 0.
    func preferredRange(of node: ActorID) -> Int64 { 1 + hash(of: node) % (rangeCount / 2) }

    func hash(of node: ActorID) -> Int64 {
        var hasher = Fingerprint.Hasher()
        hasher.combine(node.hexadecimal)
        hasher.combine(String(rawValue))
        return Int64(hasher.finish().low >> 1)
    }
}

/// A range of identity values that a node has claimed for all sequences of one width.
package struct IdentityRange: Hashable, Sendable {
    package var node: ActorID
    package var width: IdentityWidth
    package var number: Int64
    /// The node stopped using the range, because another node had claimed it too, or because it no longer knows which values are used.
    package var isRetired = false

    package var values: ClosedRange<Int64> { max(1, number * width.rangeSize)...((number + 1) * width.rangeSize - 1) }

    /// The stored form of one node's ranges, such as `32:0 64:4711:retired`.
    package static func encode(_ ranges: [IdentityRange]) -> String {
        ranges.map { "\($0.width.rawValue):\($0.number)\($0.isRetired ? ":retired" : "")" }.joined(separator: " ")
    }

    /// Skips entries that are not valid.
    package static func decode(_ text: String, node: ActorID) -> [IdentityRange] {
        text.split(separator: " ").compactMap { entry in
            let fields = entry.split(separator: ":")
            guard fields.count >= 2, let width = Int(fields[0]).flatMap(IdentityWidth.init), let number = Int64(fields[1]),
                (0..<width.rangeCount).contains(number)
            else { return nil }
            return IdentityRange(node: node, width: width, number: number, isRetired: fields.count > 2)
        }
    }

    /// Whether this record of a range says all that `other` does.
    package func covers(_ other: IdentityRange) -> Bool {
        width == other.width && number == other.number && (isRetired || !other.isRetired)
    }

    package func overlaps(_ other: IdentityRange) -> Bool { node != other.node && width == other.width && number == other.number }
}

/// One node's view of who uses which ranges.
struct IdentityRanges {
    /// The most ranges of one width that a node claims.
    static let countLimit = 1_024

    let node: ActorID
    /// Whether the node was not told to join a cluster.
    var isFounder: Bool
    /// The node has found that its files were not the newest. It may have had no range in them to retire.
    var hasLostPast = false
    var own: [IdentityRange] = []
    var foreign: [IdentityRange] = []
    var otherNodes: [ActorID] = []
    /// Changes when the database is restored or copied; 0 if it never was.
    var lineage: UInt64 = 0
    /// Differs between two starts from the same files.
    var salt: UInt64 = 0
    /// The ranges that this process has claimed.
    var newClaims: [IdentityRange] = []
    /// Those of them that no earlier start from the same files would have chosen.
    var randomClaims: [IdentityRange] = []

    /// A node that has lost part of its past may have claimed ranges in it. It must not repeat the choices that it made then.
    private var choosesAtRandom: Bool { hasLostPast || lineage != 0 || own.contains(where: \.isRetired) }

    /// A node that is a cluster of its own counts from 1 without gaps, as PostgreSQL does.
    var isAlone: Bool { isFounder && otherNodes.isEmpty && foreign.isEmpty }

    var isGapless: Bool { isAlone && !choosesAtRandom }

    func usable(_ width: IdentityWidth) -> [IdentityRange] {
        own.filter { $0.width == width && !$0.isRetired }.sorted { $0.number < $1.number }
    }

    func owns(_ value: Int64, _ width: IdentityWidth) -> Bool {
        own.contains { $0.width == width && !$0.isRetired && $0.values.contains(value) }
    }

    /// The lowest value at or above `lowest` that this node may use. Claims a range if necessary, and returns nil if none is left.
    mutating func value(from lowest: Int64, _ width: IdentityWidth) -> Int64? {
        guard lowest <= width.maximum else { return nil }
        if owns(lowest, width) { return lowest }
        let (usable, first) = (usable(width), lowest / width.rangeSize)
        if !isGapless, let later = usable.first(where: { $0.number > first }) { return later.values.lowerBound }
        guard own.count(where: { $0.width == width }) < Self.countLimit else { return nil }

        let chooser = choosesAtRandom ? ActorID(high: node.high, low: node.low ^ salt) : node
        var start = width.preferredRange(of: chooser)
        if isGapless || usable.contains(where: { $0.number == first - 1 }) {
            start = first
        } else if start < first {
            start = first + width.hash(of: chooser) % (width.rangeCount - first)
        }
        let claimed = Set((own + foreign).filter { $0.width == width }.map(\.number))
        // Another node may have claimed its preferred range without this node having heard of it.
        // So may this node, in a past that it has lost.
        let preferred = Set((otherNodes + (choosesAtRandom ? [node] : [])).map(width.preferredRange))
        let candidates = [start..<width.rangeCount, first..<start].joined().lazy.filter { !claimed.contains($0) && ($0 > 0 || start == 0) }
        guard let number = candidates.first(where: { !preferred.contains($0) }) ?? candidates.first(where: { _ in true }) else {
            return nil
        }
        let range = IdentityRange(node: node, width: width, number: number)
        own.append(range)
        newClaims.append(range)
        if choosesAtRandom { randomClaims.append(range) }
        return max(lowest, range.values.lowerBound)
    }

    /// Adds the ranges that the cluster lists for this node.
    ///
    /// - Parameter usable: whether the ranges that this node did not know may be used.
    mutating func adopt(_ published: [IdentityRange], usable: Bool) {
        for var range in published where range.node == node {
            if let index = own.firstIndex(where: { $0.width == range.width && $0.number == range.number }) {
                // A clone lists each new claim of this node as retired. Following it would use up the ranges.
                if range.isRetired, !newClaims.contains(own[index]) { own[index].isRetired = true }
            } else {
                if !usable { range.isRetired = true }
                own.append(range)
            }
        }
    }

    /// Of two nodes with the same range, the one with the higher id moves on.
    mutating func retireOverlapping() {
        for (index, range) in own.enumerated() where foreign.contains(where: { $0.overlaps(range) && !$0.isRetired && $0.node < node }) {
            own[index].isRetired = true
        }
    }
}
