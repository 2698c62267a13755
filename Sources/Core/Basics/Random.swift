/// A seeded pseudorandom stream: xoshiro256** (Blackman and Vigna, 2018), seeded through SplitMix64.
///
/// Each purpose forks its own stream by name, so adding a consumer does not change the numbers that the others get. Bounded values are
/// computed here because the standard library's algorithms may change between releases.
public struct Random: RandomNumberGenerator, Sendable {
    @usableFromInline var state: (UInt64, UInt64, UInt64, UInt64)

    public init(seed: UInt64) {
        var mixer = seed
        state = (splitMix(&mixer), splitMix(&mixer), splitMix(&mixer), splitMix(&mixer))
    }

    /// Returns an independent stream that depends only on this stream's current state and on `name`. Does not advance this stream.
    public func fork(_ name: String) -> Random {
        var hash = Fingerprint.Hasher(seed: state.0 ^ state.2.rotated(by: 32))
        hash.combine(state.1)
        hash.combine(state.3)
        hash.combine(Array(name.utf8))
        return Random(seed: hash.finish().low)
    }

    /// Like `fork(_:)`, for one of several numbered streams.
    public func fork(_ name: String, _ index: UInt64) -> Random { fork("\(name)#\(index)") }

    @inlinable
    public mutating func next() -> UInt64 {
        let result = (state.1 &* 5).rotated(by: 7) &* 9
        let shifted = state.1 << 17
        state.2 ^= state.0
        state.3 ^= state.1
        state.1 ^= state.2
        state.0 ^= state.3
        state.2 ^= shifted
        state.3 = state.3.rotated(by: 45)
        return result
    }

    /// Uniform in `0..<bound` (Lemire's method with rejection). `bound` must be positive.
    @inlinable
    public mutating func below(_ bound: UInt64) -> UInt64 {
        precondition(bound > 0, "the bound of a random number must be positive")
        var product = next().multipliedFullWidth(by: bound)
        if product.low < bound {
            let threshold = (0 &- bound) % bound
            while product.low < threshold { product = next().multipliedFullWidth(by: bound) }
        }
        return product.high
    }

    /// Uniform in `0..<bound`.
    @inlinable
    public mutating func below(_ bound: Int) -> Int { Int(below(UInt64(bound))) }

    /// Uniform in `range`, to the nanosecond.
    @inlinable
    public mutating func duration(in range: ClosedRange<Duration>) -> Duration {
        let low = range.lowerBound.nanoseconds
        let width = UInt64(range.upperBound.nanoseconds - low)
        return .nanoseconds(low + Int64(below(width + 1)))
    }

    /// Returns true with a probability of `partsPerMillion` in a million.
    @inlinable
    public mutating func chance(partsPerMillion: UInt32) -> Bool { below(1_000_000) < UInt64(partsPerMillion) }

    /// Returns a uniformly chosen element; nil if the collection is empty.
    @inlinable
    public mutating func element<C: RandomAccessCollection>(of collection: C) -> C.Element? {
        collection.isEmpty ? nil : collection[collection.index(collection.startIndex, offsetBy: below(collection.count))]
    }

    /// Shuffles an array with the Fisher-Yates algorithm.
    @inlinable
    public mutating func shuffle<T>(_ array: inout [T]) {
        guard array.count > 1 else { return }
        for index in stride(from: array.count - 1, to: 0, by: -1) { array.swapAt(index, below(index + 1)) }
    }
}

private func splitMix(_ state: inout UInt64) -> UInt64 {
    state &+= 0x9E37_79B9_7F4A_7C15
    return mixed(state)
}

/// The finaliser of SplitMix64: a bijection of 64-bit words in which every input bit affects every output bit.
@inlinable
package func mixed(_ word: UInt64) -> UInt64 {
    var value = word
    value = (value ^ value >> 30) &* 0xBF58_476D_1CE4_E5B9
    value = (value ^ value >> 27) &* 0x94D0_49BB_1331_11EB
    return value ^ value >> 31
}

extension UInt64 {
    /// - Parameter bits: 1 to 63.
    @inlinable @inline(__always)
    package func rotated(by bits: UInt64) -> UInt64 { self &<< bits | self &>> (64 &- bits) }
}
