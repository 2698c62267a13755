// How actors and chunks are found: a node does it several times for each chunk of each other node.

extension ActorID {
    /// Where this actor stands among `count` ascending ones, or would be inserted.
    ///
    /// Actors are drawn at random, so an actor tells about where it stands, and each one that is met how far off that was.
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

// `Set` and `Dictionary` ask for `_rawHashValue`, whose default is SipHash, several times for each chunk. These keys are random
// bytes or digests already, and those that are kept come from members. A member could choose names of chunks that collide whatever the
// seed, so every set of those needs a bound.

extension ActorID {
    @inlinable
    public func _rawHashValue(seed: Int) -> Int { Int(truncatingIfNeeded: mixed(mixed(high ^ UInt64(truncatingIfNeeded: seed)) ^ low)) }
}

extension Fingerprint {
    @inlinable
    public func _rawHashValue(seed: Int) -> Int { ActorID(high: high, low: low)._rawHashValue(seed: seed) }
}

extension RandomAccessCollection where Index == Int {
    /// The first index from which on `belongs` holds; the collection must be partitioned by it.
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
