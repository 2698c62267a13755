import PatinaProtocol

/// The size of an identity column. A node hands out values of its own ranges only.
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
    /// No range crosses the end of a block. Releases up to 0.6.0 claim whole blocks.
    package var blockSize: Int64 { self == .small ? 1 << 9 : self == .regular ? 1 << 21 : 1 << 30 }
    /// Of the nodes that know each other, only one may claim values in a zone.
    var zoneSize: Int64 { self == .small ? 1 << 5 : self == .regular ? 1 << 18 : blockSize }
    /// The size of a node's first range, and the step in which ranges grow.
    package var unitSize: Int64 { self == .regular ? 1 << 10 : zoneSize }

    /// The block that a node of a release up to 0.6.0 tries first.
    func preferredBlock(of node: ActorID) -> Int64 {
        var hasher = Fingerprint.Hasher()
        hasher.combine(node.hexadecimal)
        hasher.combine(String(rawValue))
        return 1 + Int64(hasher.finish().low >> 1) % ((maximum + 1) / blockSize / 2)
    }
}

/// A range of identity values that a node has claimed for all sequences of one width.
package struct IdentityRange: Hashable, Sendable {
    /// It stays the same while the range grows.
    struct Name: Hashable {
        let width: IdentityWidth
        let start: Int64
    }

    package var node: ActorID
    package var width: IdentityWidth
    /// It may include 0, which is never handed out.
    var span: Range<Int64>
    /// The node stopped using the range, because another node had claimed it too, or because it no longer knows which values are used.
    package var isRetired = false

    package var values: ClosedRange<Int64> { max(1, span.lowerBound)...(span.upperBound - 1) }
    var name: Name { Name(width: width, start: span.lowerBound) }
    package var block: Int64 { span.lowerBound / width.blockSize }
    var size: Int64 { span.upperBound - span.lowerBound }
    var isWholeBlock: Bool { size == width.blockSize }

    /// The stored form of one node's ranges, such as `32:0 64:4711:retired 32:700:retired:4096+1024`.
    ///
    /// A part of a block has its offset and size in a fourth field, and a fifth if it is retired. Earlier releases read only three fields,
    /// and so leave the whole block alone.
    package static func encode(_ ranges: [IdentityRange]) -> String {
        ranges.map { range in
            let part = range.isWholeBlock ? "" : ":retired:\(range.span.lowerBound % range.width.blockSize)+\(range.size)"
            return "\(range.width.rawValue):\(range.block)\(part)\(range.isRetired ? ":retired" : "")"
        }.joined(separator: " ")
    }

    /// Skips entries that are not valid.
    package static func decode(_ text: String, node: ActorID) -> [IdentityRange] {
        text.split(separator: " ").compactMap { entry in
            let fields = entry.split(separator: ":")
            guard fields.count >= 2, let width = Int(fields[0]).flatMap(IdentityWidth.init), let block = Int64(fields[1]),
                (0...width.maximum / width.blockSize).contains(block)
            else { return nil }
            let part = fields.count > 3 ? fields[3].split(separator: "+").compactMap { Int64($0) } : [0, width.blockSize]
            guard part.count == 2, (0..<width.blockSize).contains(part[0]), (2...width.blockSize).contains(part[1]),
                part[0] + part[1] <= width.blockSize
            else { return nil }
            let start = block * width.blockSize + part[0]
            return IdentityRange(node: node, width: width, span: start..<start + part[1], isRetired: fields.count == 3 || fields.count > 4)
        }
    }

    /// Whether this record of a range says all that `other` does.
    package func covers(_ other: IdentityRange) -> Bool { name == other.name && size >= other.size && (isRetired || !other.isRetired) }

    package func overlaps(_ other: IdentityRange) -> Bool { width == other.width && span.overlaps(other.span) && node != other.node }
}

extension MemberFeatures {
    /// The member has no bootstrap addresses, so it may claim the identity values from 1.
    package static let founder = MemberFeatures(rawValue: 1 << 31)
}
