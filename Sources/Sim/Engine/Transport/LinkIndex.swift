/// Maps a pair of hosts to the index of their link. Links are created on first use.
///
/// A dense table is fastest, but would take 400 MB for ten thousand hosts and stay mostly empty. Large clusters use a hash table per
/// sender.
struct LinkIndex {
    /// The largest cluster that uses the dense table.
    static let denseMaximum = 1_024

    private let nodes: Int
    /// One row per sender, empty until it sends. A dense row holds the link of each receiver, or -1. A hashed row holds (receiver, link)
    /// pairs with linear probing, is at most two thirds full, and has -1 in free slots.
    private var rows: [[Int32]]
    private var counts: [Int]

    init(nodes: Int) {
        self.nodes = nodes
        rows = Array(repeating: [], count: nodes)
        counts = Array(repeating: 0, count: nodes)
    }

    /// Returns -1 if the link does not exist yet.
    func link(from: Int, to: Int) -> Int {
        if rows[from].isEmpty { return -1 }
        return Int(rows[from][nodes <= Self.denseMaximum ? to : Self.slot(of: to, in: rows[from]) + 1])
    }

    /// Adds a new link.
    mutating func add(_ link: Int, from: Int, to: Int) {
        guard nodes > Self.denseMaximum else {
            if rows[from].isEmpty { rows[from] = Array(repeating: -1, count: nodes) }
            rows[from][to] = Int32(link)
            return
        }
        counts[from] += 1
        if 3 * counts[from] > rows[from].count {
            let old = rows[from]
            rows[from] = Array(repeating: -1, count: max(32, 2 * old.count))
            for slot in stride(from: 0, to: old.count, by: 2) where old[slot] >= 0 { enter(old[slot + 1], from: from, to: Int(old[slot])) }
        }
        enter(Int32(link), from: from, to: to)
    }

    private mutating func enter(_ link: Int32, from: Int, to: Int) {
        let slot = Self.slot(of: to, in: rows[from])
        rows[from][slot] = Int32(to)
        rows[from][slot + 1] = link
    }

    /// The slot that holds the receiver, or the free slot where it belongs.
    private static func slot(of receiver: Int, in row: [Int32]) -> Int {
        let mask = row.count - 2
        var slot = Int(truncatingIfNeeded: (UInt64(receiver) &* 0x9E37_79B9_7F4A_7C15) >> 40) & mask
        while row[slot] >= 0, row[slot] != Int32(receiver) { slot = (slot + 2) & mask }
        return slot
    }
}
