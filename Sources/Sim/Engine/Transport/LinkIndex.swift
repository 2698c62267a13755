/// Where the link from one machine to another is among those that were ever used.
///
/// A table of all pairs is the fastest, and at ten thousand machines 400 MB of which little is used. So large clusters have a hash table
/// for each sender.
struct LinkIndex {
    /// Up to so many machines there is a place for each pair.
    static let denseMaximum = 1_024

    private let nodes: Int
    /// For each sender; empty until it sends. Dense: the link to each receiver, -1 where there is none. Otherwise pairs of a receiver and
    /// its link, found by linear probing; at most two thirds of them are taken, and the others are -1.
    private var rows: [[Int32]]
    private var counts: [Int]

    init(nodes: Int) {
        self.nodes = nodes
        rows = Array(repeating: [], count: nodes)
        counts = Array(repeating: 0, count: nodes)
    }

    /// -1 where there is none yet.
    func link(from: Int, to: Int) -> Int {
        if rows[from].isEmpty { return -1 }
        return Int(rows[from][nodes <= Self.denseMaximum ? to : Self.slot(of: to, in: rows[from]) + 1])
    }

    /// Notes a link that was not there.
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

    /// Where a receiver stands, or would.
    private static func slot(of receiver: Int, in row: [Int32]) -> Int {
        let mask = row.count - 2
        var slot = Int(truncatingIfNeeded: (UInt64(receiver) &* 0x9E37_79B9_7F4A_7C15) >> 40) & mask
        while row[slot] >= 0, row[slot] != Int32(receiver) { slot = (slot + 2) & mask }
        return slot
    }
}
