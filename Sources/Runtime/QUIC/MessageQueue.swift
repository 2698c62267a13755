import PatinaProtocol

/// The messages that wait for a lane to one peer. Small and large ones queue separately, so that small ones overtake.
struct MessageQueue {
    enum Size: CaseIterable { case small, large }

    /// The largest message that counts as small.
    static let smallBytes = 8 << 10

    private var small = Queue<(bytes: [UInt8], at: Instant)>()
    private var large = Queue<(bytes: [UInt8], at: Instant)>()

    var count: Int { small.count + large.count }
    var isEmpty: Bool { small.isEmpty && large.isEmpty }

    func has(_ size: Size) -> Bool { size == .small ? !small.isEmpty : !large.isEmpty }

    mutating func append(_ bytes: [UInt8], now: Instant) {
        if bytes.count <= Self.smallBytes { small.append((bytes, now)) } else { large.append((bytes, now)) }
    }

    mutating func popFirst(_ size: Size) -> [UInt8]? { (size == .small ? small.popFirst() : large.popFirst())?.bytes }

    /// Removes the messages that `isDropped` selects. Returns their number, and their size with the length prefixes.
    mutating func remove(where isDropped: (_ bytes: [UInt8], _ queuedAt: Instant) -> Bool) -> (count: Int, bytes: Int) {
        var removed = (count: 0, bytes: 0)
        var kept = MessageQueue()
        for (bytes, at) in [small, large].joined() {
            if isDropped(bytes, at) {
                removed = (removed.count + 1, removed.bytes + bytes.count + MessageLane.headerBytes)
            } else {
                kept.append(bytes, now: at)
            }
        }
        self = kept
        return removed
    }
}
