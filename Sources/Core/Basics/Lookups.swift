// Fast lookups of actors and chunks. A node does several for each chunk that it receives.

extension ActorID {
    /// The index of this actor among `count` ascending ones, or the index at which it would be inserted.
    ///
    /// Actor IDs are uniformly random, so this starts as an interpolation search and falls back to a binary search.
    @inlinable @inline(__always)
    package func position(among count: Int, _ actor: (Int) -> ActorID) -> Int {
        func places(_ distance: UInt64) -> Int { Int(distance.multipliedFullWidth(by: UInt64(count)).high) }
        var (start, end) = (0, count)
        var guess = places(high)
        // After eight guesses the actor IDs are evidently not random.
        for _ in 0..<(count > 16 ? 8 : 0) where start < end {
            guess = min(max(guess, start), end - 1)
            let found = actor(guess)
            if found == self { return guess }
            if found < self {
                start = guess + 1
                guess += 1 + places(high - found.high)
            } else {
                end = guess
                guess -= 1 + places(found.high - high)
            }
        }
        while start < end {
            let middle = (start + end) / 2
            if actor(middle) < self { start = middle + 1 } else { end = middle }
        }
        return start
    }
}

// `Set` and `Dictionary` call `_rawHashValue` several times per chunk, and its default is SipHash. These keys are already random bytes or
// digests, and those that are stored come from authenticated members. A member could still choose chunk IDs that collide for every seed, so
// every set of chunk IDs needs a size limit.

extension ActorID {
    @inlinable
    public func _rawHashValue(seed: Int) -> Int { Int(truncatingIfNeeded: mixed(mixed(high ^ UInt64(truncatingIfNeeded: seed)) ^ low)) }
}

extension Fingerprint {
    @inlinable
    public func _rawHashValue(seed: Int) -> Int { ActorID(high: high, low: low)._rawHashValue(seed: seed) }
}

extension RandomAccessCollection where Index == Int {
    /// The first index at which `belongs` is true. The collection must be partitioned by that predicate.
    @inlinable
    package func partitioningIndex(where belongs: (Element) -> Bool) -> Int {
        var (low, high) = (startIndex, endIndex)
        while low < high {
            let middle = low + (high - low) / 2
            if belongs(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
