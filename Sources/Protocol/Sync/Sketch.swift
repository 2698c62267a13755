/// A fixed-size summary of a version ledger. The difference of two sketches reveals the actors in which the ledgers differ, however many
/// actors they have in common (`Sources/Protocol/wire-format.md`, "Sketches").
///
/// Source: invertible Bloom lookup tables (Goodrich and Mitzenmacher, 2011; Eppstein et al., 2011). The cells differ from the papers: they
/// hold the sum of the digests and the sum of digest times key. A ledger change is then one addition per row, and an actor that both sides
/// know counts as one difference instead of two.
struct Sketch: Hashable, Sendable {
    struct Cell: Hashable, Sendable {
        var sum: UInt64 = 0
        var weighted: UInt64 = 0

        var isEmpty: Bool { sum == 0 && weighted == 0 }

        fileprivate mutating func add(_ sum: UInt64, _ weighted: UInt64) {
            self.sum = (self.sum &+ sum) & Sketch.wordMask
            self.weighted = (self.weighted &+ weighted) & Sketch.wordMask
        }
    }

    /// An actor is in one cell of each row.
    static let rows = 4
    private static let placeBits = 9
    /// The maximum number of cells per row, unless the server asks for more. It suffices for about 1,500 differing actors.
    static let widthLimit = 1 << placeBits
    /// Each sketch that the server asks for is this many times as wide as the previous one, so all of them together cost a third more than
    /// the last.
    static let widening = 4
    /// The maximum width that a server asks for. It suffices for about 100,000 differing actors, at which point sending the whole state
    /// costs no more.
    static let widenedLimit = 32_768
    private static let widenedPlaceBits = 16
    /// The encoded size of one column, which has one cell in each row.
    static let columnBytes = rows * 12
    /// Half of a 48-bit word holds the key. The other half verifies that a cell has only one key.
    private static let keyBits = 24
    private static let wordMask: UInt64 = (1 << 48) - 1

    let width: Int
    /// The cells, in row-major order.
    private(set) var cells: [Cell]

    /// - Parameter width: 1 to `widenedLimit`.
    init(width: Int) {
        precondition((1...Self.widenedLimit).contains(width), "a sketch has a width within its bound")
        self.width = width
        cells = Array(repeating: Cell(), count: Self.rows * width)
    }

    /// Builds the sketch of a ledger, in time proportional to the ledger's size.
    init(of ledger: VersionLedger, width: Int) {
        self.init(width: width)
        for actor in ledger.actors { add(ledger.digest(of: actor), key: Self.key(of: actor)) }
    }

    /// The high bits of an actor ID. They are random, and the ledger's sort order can be searched by them. Actors that share a key are sent
    /// together.
    static func key(of actor: ActorID) -> UInt64 { actor.high >> UInt64(64 - keyBits) }

    private func index(of key: UInt64, row: Int) -> Int {
        let bits = width > Self.widthLimit ? Self.widenedPlaceBits : Self.placeBits
        let place = Int(truncatingIfNeeded: mixed(key) >> UInt64(bits * row)) & (1 << bits - 1)
        return row * width + (place * width) >> bits
    }

    mutating func add(_ digest: UInt64, key: UInt64) {
        for row in 0..<Self.rows { cells[index(of: key, row: row)].add(digest, digest &* key) }
    }

    /// Derives a narrower sketch of the same ledger. This sketch must have the width `widthLimit`.
    func narrowed(to width: Int) -> Sketch {
        precondition(self.width == Self.widthLimit, "only a sketch of the full width can be narrowed")
        var result = Sketch(width: width)
        for (index, cell) in cells.enumerated() {
            let (row, place) = (index >> Self.placeBits, index & (Self.widthLimit - 1))
            result.cells[row * width + (place * width) >> Self.placeBits].add(cell.sum, cell.weighted)
        }
        return result
    }

    // MARK: Differences

    /// Subtracts another sketch, leaving only the differences between the two ledgers.
    mutating func subtract(_ other: Sketch) {
        precondition(width == other.width, "sketches are compared at one width")
        for (index, cell) in other.cells.enumerated() { cells[index].add(0 &- cell.sum, 0 &- cell.weighted) }
    }

    /// Repeatedly removes keys that are alone in a cell, and returns them in ascending order.
    mutating func peel() -> [UInt64] {
        var keys: [UInt64] = []
        var unseen = Array(cells.indices)
        // Each key empties one cell permanently. The limit guards against forged cells, with which a key could reappear forever.
        while keys.count < cells.count, let next = unseen.popLast() {
            guard let key = loneKey(at: next) else { continue }
            keys.append(key)
            add(0 &- cells[next].sum, key: key)
            for row in 0..<Self.rows { unseen.append(index(of: key, row: row)) }
        }
        keys.sort()
        return keys.indices.filter { $0 == 0 || keys[$0 - 1] != keys[$0] }.map { keys[$0] }
    }

    /// The quotient of a cell's two sums, if it is a key that hashes to that cell.
    private func loneKey(at place: Int) -> UInt64? {
        let cell = cells[place]
        let twos = cell.sum.trailingZeroBitCount
        guard twos <= Self.keyBits, cell.weighted.trailingZeroBitCount >= twos else { return nil }
        let odd = cell.sum >> twos
        // Newton's iteration: an odd number is its own inverse in three bits, and each step doubles them.
        var inverse = odd
        for _ in 0..<4 { inverse &*= 2 &- odd &* inverse }
        let key = ((cell.weighted >> twos) &* inverse) & (Self.wordMask >> twos)
        return key >> Self.keyBits == 0 && index(of: key, row: place / width) == place ? key : nil
    }

    var isEmpty: Bool { cells.allSatisfy(\.isEmpty) }

    /// False if the key is certainly not among the undecoded rest.
    func mayHold(_ key: UInt64) -> Bool { (0..<Self.rows).allSatisfy { !cells[index(of: key, row: $0)].isEmpty } }

    /// The expected number of `keys` for which `mayHold` is true.
    func suspects(among keys: Int) -> Int {
        (0..<Self.rows).reduce(keys) { rest, row in rest * cells[(row * width)..<((row + 1) * width)].count { !$0.isEmpty } / width }
    }

    // MARK: On the wire

    init(from reader: inout ByteReader) throws(MalformedInput) {
        let width = try reader.readListCount(of: "columns of a sketch", least: Self.columnBytes, limit: Self.widenedLimit)
        guard width > 0 else { throw MalformedInput("a sketch without cells") }
        self.init(width: width)
        for index in cells.indices {
            let (first, rest) = (try reader.readUInt64(), UInt64(try reader.readUInt32()))
            cells[index].add(first, first >> 48 | rest << 16)
        }
    }

    func write(to writer: inout ByteWriter) {
        writer.writeVarint(UInt64(width))
        for cell in cells {
            writer.write(cell.sum | cell.weighted << 48)
            writer.write(UInt32(cell.weighted >> 16))
        }
    }
}

/// Produces sketches of the node's ledger. For a large ledger it maintains a full-width sketch incrementally, so that actors that no longer
/// write cost a session nothing.
struct Sketcher: Sendable {
    /// A ledger with up to this many actors is sketched from scratch each time. It is not much larger than the 32 KiB sketch would be.
    static let keptAbove = 512

    /// Nil until a session needs it.
    private(set) var kept: Sketch?
    /// The low half of the fingerprint of the ledger that `kept` represents.
    private var digest: UInt64 = 0

    /// Records that an actor's digest has changed by `difference`.
    mutating func note(_ difference: UInt64, of actor: ActorID) {
        digest &+= difference
        kept?.add(difference, key: Sketch.key(of: actor))
    }

    mutating func sketch(of ledger: VersionLedger, width: Int) -> Sketch {
        guard ledger.actors.count > Self.keptAbove, width <= Sketch.widthLimit else { return Sketch(of: ledger, width: width) }
        if let kept, digest == ledger.fingerprint.low { return kept.narrowed(to: width) }
        let widest = Sketch(of: ledger, width: Sketch.widthLimit)
        (kept, digest) = (widest, ledger.fingerprint.low)
        return widest.narrowed(to: width)
    }

    /// Checks the sketch against the ledger, in time proportional to the ledger's size.
    func checkInvariants(_ ledger: VersionLedger) {
        precondition(kept.map { $0 == Sketch(of: ledger, width: $0.width) } ?? true, "the maintained sketch must match the ledger")
    }
}
