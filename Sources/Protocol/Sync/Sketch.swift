/// A ledger summed up in a few cells, such that the difference of two sketches names the actors in which the ledgers differ, however many
/// they have in common: `docs/reference/wire-format.md`, "Sketches".
///
/// Source: invertible Bloom lookup tables after Goodrich and Mitzenmacher, 2011, and Eppstein et al., 2011. We deviate in the cells: they
/// hold the sum of digests, and the sum of digests times keys. So a change of the ledger is one addition in each row, and an actor of which
/// both sides know something counts as one difference, not as two.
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
    /// Cells of a row at most, unless the server asks for more: enough for about 1,500 actors that differ.
    static let widthLimit = 1 << placeBits
    /// One that is asked for is so many times as wide as the one before: all together cost a third more than the last.
    static let widening = 4
    /// The most that is asked for: enough for about 100,000, and the whole state of a ledger is no longer than what those may cost.
    static let widenedLimit = 32_768
    private static let widenedPlaceBits = 16
    /// What one cell more in every row costs on the wire.
    static let columnBytes = rows * 12
    /// Half of a word names the key; the other half shows that there is only one.
    private static let keyBits = 24
    private static let wordMask: UInt64 = (1 << 48) - 1

    let width: Int
    /// Row after row.
    private(set) var cells: [Cell]

    /// - Parameter width: 1 to `widenedLimit`.
    init(width: Int) {
        precondition((1...Self.widenedLimit).contains(width), "a sketch has a width within its bound")
        self.width = width
        cells = Array(repeating: Cell(), count: Self.rows * width)
    }

    /// Costs the whole ledger.
    init(of ledger: VersionLedger, width: Int) {
        self.init(width: width)
        for actor in ledger.actors { add(ledger.digest(of: actor), key: Self.key(of: actor)) }
    }

    /// The first bits of an actor, which are random: the ledger's own order finds it by them. Actors that share a key are told together.
    static func key(of actor: ActorID) -> UInt64 { actor.high >> UInt64(64 - keyBits) }

    private func index(of key: UInt64, row: Int) -> Int {
        let bits = width > Self.widthLimit ? Self.widenedPlaceBits : Self.placeBits
        let place = Int(truncatingIfNeeded: mixed(key) >> UInt64(bits * row)) & (1 << bits - 1)
        return row * width + (place * width) >> bits
    }

    mutating func add(_ digest: UInt64, key: UInt64) {
        for row in 0..<Self.rows { cells[index(of: key, row: row)].add(digest, digest &* key) }
    }

    /// Of a sketch of `widthLimit`: that of the same ledger with fewer cells.
    func narrowed(to width: Int) -> Sketch {
        precondition(self.width == Self.widthLimit, "only a sketch with a cell for each place can be narrowed")
        var result = Sketch(width: width)
        for (index, cell) in cells.enumerated() {
            let (row, place) = (index >> Self.placeBits, index & (Self.widthLimit - 1))
            result.cells[row * width + (place * width) >> Self.placeBits].add(cell.sum, cell.weighted)
        }
        return result
    }

    // MARK: Differences

    /// Leaves what the two ledgers do not have in common.
    mutating func subtract(_ other: Sketch) {
        precondition(width == other.width, "sketches are compared at one width")
        for (index, cell) in other.cells.enumerated() { cells[index].add(0 &- cell.sum, 0 &- cell.weighted) }
    }

    /// Takes out every key that is alone in a cell, or comes to be so, and returns them in ascending order.
    mutating func peel() -> [UInt64] {
        var keys: [UInt64] = []
        var unseen = Array(cells.indices)
        // Each key empties a cell for good, unless the cells were made up: then the same key could come and go for ever.
        while keys.count < cells.count, let next = unseen.popLast() {
            guard let key = loneKey(at: next) else { continue }
            keys.append(key)
            add(0 &- cells[next].sum, key: key)
            for row in 0..<Self.rows { unseen.append(index(of: key, row: row)) }
        }
        keys.sort()
        return keys.indices.filter { $0 == 0 || keys[$0 - 1] != keys[$0] }.map { keys[$0] }
    }

    /// The quotient of a cell's sums, if that is a key which belongs there.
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

    /// False when the key is certainly not among what is left.
    func mayHold(_ key: UInt64) -> Bool { (0..<Self.rows).allSatisfy { !cells[index(of: key, row: $0)].isEmpty } }

    /// Of how many among so many keys `mayHold` is expected to be true.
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

/// Makes sketches of a node's ledger. Of a large one that of `Sketch.widthLimit` is kept up to date, so that a session costs nothing for
/// the actors that do not write any more.
struct Sketcher: Sendable {
    /// A ledger of no more actors is gone through each time: it is not much larger than the 32 KiB that would be kept.
    static let keptAbove = 512

    /// Nil until a session needs it.
    private(set) var kept: Sketch?
    /// The low half of the fingerprint of the ledger that it stands for.
    private var digest: UInt64 = 0

    /// The digest of an actor has grown by `difference`.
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

    /// Costs the whole ledger.
    func checkInvariants(_ ledger: VersionLedger) {
        precondition(kept.map { $0 == Sketch(of: ledger, width: $0.width) } ?? true, "the sketch that is kept is that of the ledger")
    }
}
