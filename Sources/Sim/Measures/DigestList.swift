/// Samples of the running trace hash, for finding the first event at which two runs diverge.
///
/// It keeps every `stride`-th hash. When the list is full, it drops every second one and doubles the stride, so its size is bounded and it
/// still covers the whole run.
package struct DigestList: Hashable, Sendable {
    /// The maximum number of digests, which take 2 MiB.
    package static let capacity = 262_144

    package private(set) var stride: UInt64 = 1
    /// Entries of the trace so far.
    package private(set) var count: UInt64 = 0
    /// Digest number i belongs to entry (i + 1) * stride, counted from 1.
    package private(set) var digests: [UInt64] = []

    package init() {}

    package mutating func append(_ digest: UInt64) {
        count += 1
        guard count % stride == 0 else { return }
        if digests.count == Self.capacity {
            digests = Swift.stride(from: 1, to: digests.count, by: 2).map { digests[$0] }
            stride *= 2
            guard count % stride == 0 else { return }
        }
        digests.append(digest)
    }

    /// The digest after entry `number`; nil when it was not kept.
    package subscript(number: UInt64) -> UInt64? {
        guard number > 0, number % stride == 0, number / stride <= UInt64(digests.count) else { return nil }
        return digests[Int(number / stride) - 1]
    }

    /// The range in which two traces diverge: they agree up to and including `lowerBound`, and differ by `upperBound`. Nil if they agree
    /// wherever they can be compared.
    package func divergence(from other: DigestList) -> ClosedRange<UInt64>? {
        let step = max(stride, other.stride)
        let places = min(UInt64(digests.count) * stride, UInt64(other.digests.count) * other.stride) / step
        // The digests are cumulative and never agree again once they differ, so binary search finds the first difference.
        var equal: UInt64 = 0
        var different = places + 1
        while equal + 1 < different {
            let middle = (equal + different) / 2
            if self[middle * step] == other[middle * step] { equal = middle } else { different = middle }
        }
        if different <= places { return (equal * step)...(different * step) }
        if count != other.count { return (equal * step)...(min(count, other.count) + 1) }
        return nil
    }
}

extension DigestList {
    /// The stored form: eight bytes of magic, then count, stride and the digests, eight bytes each in little endian.
    private static let magic = Array("PATDIG01".utf8)

    package var bytes: [UInt8] {
        var bytes = Self.magic
        bytes.reserveCapacity(24 + digests.count * 8)
        for word in [count, stride] + digests {
            withUnsafeBytes(of: word.littleEndian) { bytes.append(contentsOf: $0) }
        }
        return bytes
    }

    /// Returns nil if the bytes are not a valid digest list.
    package init?(bytes: [UInt8]) {
        guard bytes.count >= 24, bytes.count % 8 == 0, Array(bytes[..<8]) == Self.magic else { return nil }
        let words = Swift.stride(from: 8, to: bytes.count, by: 8).map { offset in
            bytes.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) }
        }
        (count, stride, digests) = (words[0], words[1], Array(words[2...]))
        guard stride > 0, stride.nonzeroBitCount == 1, UInt64(digests.count) == count / stride, digests.count <= Self.capacity else {
            return nil
        }
    }
}
