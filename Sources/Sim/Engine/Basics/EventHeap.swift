/// The simulator's priority queue of pending events, ordered by time and then by insertion order.
///
/// It is a calendar queue in front of a heap (Brown, "Calendar Queues", 1988). Events within the next four seconds go unsorted into a ring
/// of ticks of about a millisecond, and are sorted when their tick arrives. Later events wait in a 4-ary heap. Nearly every push and pop
/// therefore takes constant time. Payloads never move and their slots are reused, so a queue at its steady size does not allocate.
package struct EventHeap<Payload> {
    private struct Key {
        var time: Int64
        var sequence: UInt64
        var slot: Int32

        func precedes(_ other: Key) -> Bool {
            time != other.time ? time < other.time : sequence < other.sequence
        }
    }

    /// A tick is 2^20 nanoseconds, about 1.05 ms.
    private static var tickBits: Int64 { 20 }
    /// The number of ticks in the ring. Must be a power of two.
    private static var ringTicks: Int { 4_096 }
    /// The length of `near` at which new entries go to `late` instead.
    private static var longTick: Int { 64 }

    /// The entries up to the end of the current tick, earliest last. Empty only if the whole queue is empty.
    private var near: [Key] = []
    /// A heap of entries added to the current tick while `near` was long. With thousands of nodes a tick has tens of thousands of entries,
    /// and each sorted insertion would move half of them.
    private var late: [Key] = []
    /// The current tick.
    private var tick: Int64 = 0
    /// For each future tick in the ring, the slot of the entry that was added last, or -1.
    private var ring: [Int32] = Array(repeating: -1, count: Self.ringTicks)
    /// A bit for each tick of the ring that has entries.
    private var occupied: [UInt64] = Array(repeating: 0, count: Self.ringTicks / 64)
    /// A heap of the entries beyond the ring.
    private var far: [Key] = []
    /// The key of each slot. For entries in the ring, `links` points to the previous entry of the same tick.
    private var keys: [Key] = []
    private var links: [Int32] = []
    private var payloads: [Payload?] = []
    private var free: [Int32] = []
    private var sequence: UInt64 = 0

    package init() {}

    package var count: Int { payloads.count - free.count }
    package var isEmpty: Bool { near.isEmpty }
    /// The time of the first entry, in nanoseconds.
    package var firstTime: Int64? { isLateFirst ? late[0].time : near.last?.time }
    /// The total number of entries ever added, and the number that were added before the first pending one.
    package var added: UInt64 { sequence }
    package var addedBeforeFirst: UInt64? { isLateFirst ? late[0].sequence : near.last?.sequence }
    private var isLateFirst: Bool { !late.isEmpty && late[0].precedes(near[near.count - 1]) }

    package mutating func push(_ payload: consuming Payload, at time: Int64) {
        var key = Key(time: time, sequence: sequence, slot: 0)
        sequence += 1
        if let reused = free.popLast() {
            key.slot = reused
            payloads[Int(reused)] = payload
            keys[Int(reused)] = key
        } else {
            key.slot = Int32(payloads.count)
            payloads.append(payload)
            keys.append(key)
            links.append(-1)
        }
        if near.isEmpty { tick = time >> Self.tickBits }
        place(key)
    }

    /// Removes and returns the first entry, if any.
    package mutating func pop() -> (time: Int64, payload: Payload)? {
        firstTime.map { ($0, removeFirst()) }
    }

    /// Removes and returns the first entry. The queue must not be empty.
    package mutating func removeFirst() -> Payload {
        let first = isLateFirst ? Self.sink(&late) : near.removeLast()
        guard let payload = payloads[Int(first.slot)].take() else { preconditionFailure("an entry of the queue without a payload") }
        free.append(first.slot)
        if near.isEmpty { turn() }
        return payload
    }

    private mutating func place(_ key: Key) {
        let ahead = key.time >> Self.tickBits - tick
        if ahead <= 0, near.count >= Self.longTick {
            Self.rise(key, in: &late)
        } else if ahead <= 0 {
            var (low, high) = (0, near.count)
            while low < high {
                let middle = (low + high) / 2
                if key.precedes(near[middle]) { low = middle + 1 } else { high = middle }
            }
            near.insert(key, at: low)
        } else if ahead < Int64(Self.ringTicks) {
            let position = Int(key.time >> Self.tickBits) & (Self.ringTicks - 1)
            links[Int(key.slot)] = ring[position]
            ring[position] = key.slot
            occupied[position / 64] |= 1 << UInt64(position % 64)
        } else {
            Self.rise(key, in: &far)
        }
    }

    /// Advances to the next tick that has entries, once the current one is empty.
    private mutating func turn() {
        guard late.isEmpty else {
            swap(&near, &late)
            return near.sort { $1.precedes($0) }
        }
        if let next = nextTick {
            tick = next
            let position = Int(next) & (Self.ringTicks - 1)
            var slot = ring[position]
            ring[position] = -1
            occupied[position / 64] &= ~(1 << UInt64(position % 64))
            while slot >= 0 {
                near.append(keys[Int(slot)])
                slot = links[Int(slot)]
            }
            if near.count > 1 { near.sort { $1.precedes($0) } }
        } else if let first = far.first {
            tick = first.time >> Self.tickBits
        }
        // Move entries that are now within range into the ring.
        while let first = far.first, first.time >> Self.tickBits - tick < Int64(Self.ringTicks) { place(Self.sink(&far)) }
    }

    /// The next tick of the ring that has entries.
    private var nextTick: Int64? {
        let start = Int(truncatingIfNeeded: tick + 1) & (Self.ringTicks - 1)
        var word = start / 64
        var bits = occupied[word] & (.max << UInt64(start % 64))
        // Scan the ring once, and the first word again for the ticks before the start.
        for _ in 0...occupied.count {
            if bits != 0 {
                let position = word * 64 + bits.trailingZeroBitCount
                return tick + 1 + Int64((position - start) & (Self.ringTicks - 1))
            }
            word = (word + 1) % occupied.count
            bits = occupied[word]
        }
        return nil
    }

    // MARK: The heaps

    private static func rise(_ key: Key, in heap: inout [Key]) {
        heap.append(key)
        heap.withUnsafeMutableBufferPointer { heap in
            var index = heap.count - 1
            while index > 0 {
                let parent = (index - 1) / 4
                guard key.precedes(heap[parent]) else { break }
                heap[index] = heap[parent]
                index = parent
            }
            heap[index] = key
        }
    }

    /// Removes the first key. The heap must not be empty.
    private static func sink(_ heap: inout [Key]) -> Key {
        let first = heap[0]
        let last = heap.removeLast()
        guard !heap.isEmpty else { return first }
        heap.withUnsafeMutableBufferPointer { heap in
            var index = 0
            while true {
                let child = 4 * index + 1
                guard child < heap.count else { break }
                var best = child
                for other in (child + 1)..<max(child + 1, min(child + 4, heap.count)) where heap[other].precedes(heap[best]) {
                    best = other
                }
                guard heap[best].precedes(last) else { break }
                heap[index] = heap[best]
                index = best
            }
            heap[index] = last
        }
        return first
    }
}
