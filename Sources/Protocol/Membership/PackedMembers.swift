/// A compact encoding of alive members: about 17 bytes each, where a claim takes 28.
///
/// The members are stored column by column, and each column has only the bits in which the members differ. The actor IDs are ascending, so
/// their high bits are Elias-Fano coded (Elias, "Efficient Storage and Retrieval by Content and Address of Static Files", 1974).
/// `Sources/Protocol/wire-format.md` has the layout.
struct PackedMembers: Hashable, Sendable {
    /// The maximum number of members in a packet. It is part of the wire format: a member can take as little as two bits, so the packet's
    /// size is no useful bound.
    static let countLimit = 4_096

    struct Row: Hashable, Sendable {
        var record: MemberRecord
        var incarnation: UInt64
        /// An index of `PackedMembers.attributes`.
        var attributes: Int
    }

    /// In ascending order of actor, at most `countLimit`.
    var rows: [Row] = []
    /// The distinct attributes of the members; no more than there are rows.
    var attributes: [ArraySlice<UInt8>] = []

    func claim(_ row: Row) -> MemberClaim {
        MemberClaim(record: row.record, incarnation: row.incarnation, state: .alive, attributes: attributes[row.attributes])
    }
}

// MARK: - Wire

extension PackedMembers {
    func write(to writer: inout ByteWriter) {
        writer.writeVarint(UInt64(rows.count))
        guard !rows.isEmpty else { return }
        writer.writeVarint(UInt64(attributes.count))
        for bytes in attributes { writer.writeBytes(bytes) }
        let leading = bitWidth(rows.count) - 1
        var steps = [UInt8](repeating: 0, count: (rows.count + (1 << leading) + 7) / 8)
        for (index, row) in rows.enumerated() {
            let bit = Int(row.record.actor.high >> (64 - leading)) + index
            steps[bit / 8] |= 1 << (bit % 8)
        }
        writer.write(contentsOf: steps)
        BitColumn.write(rows.map { $0.record.actor.high & (.max >> leading) }, to: &writer)
        BitColumn.write(rows.map { $0.record.actor.low }, to: &writer)
        BitColumn.write(rows.map { $0.record.address.high }, to: &writer)
        BitColumn.write(rows.map { $0.record.address.low }, to: &writer)
        BitColumn.write(rows.map { UInt64($0.record.address.port) }, to: &writer)
        BitColumn.write(rows.map { $0.record.generation }, to: &writer)
        BitColumn.write(rows.map { $0.incarnation }, to: &writer)
        BitColumn.write(rows.map { UInt64($0.attributes) }, to: &writer)
    }

    init(from reader: inout ByteReader) throws(MalformedInput) {
        let count = try reader.readCount(limit: Self.countLimit, of: "packed members")
        guard count > 0 else { return }
        for _ in 0..<(try reader.readCount(limit: count, of: "attributes of packed members")) { attributes.append(try reader.readBytes()) }
        let leading = bitWidth(count) - 1
        var starts: [UInt64] = []
        starts.reserveCapacity(count)
        for (index, byte) in try reader.read(count: (count + (1 << leading) + 7) / 8).enumerated() {
            var rest = byte
            while rest != 0 {
                let start = 8 * index + rest.trailingZeroBitCount - starts.count
                guard start < 1 << leading, starts.count < count else { throw MalformedInput("packed members: too many steps") }
                starts.append(UInt64(start) << (64 - leading))
                rest &= rest - 1
            }
        }
        guard starts.count == count else { throw MalformedInput("packed members: \(starts.count) steps for \(count) members") }
        let highs = try BitColumn.read(count, in: 0...(.max >> leading), of: "an actor", from: &reader)
        let lows = try BitColumn.read(count, in: 0...UInt64.max, of: "an actor", from: &reader)
        let networks = try BitColumn.read(count, in: 0...UInt64.max, of: "an address", from: &reader)
        let hosts = try BitColumn.read(count, in: 0...UInt64.max, of: "an address", from: &reader)
        let ports = try BitColumn.read(count, in: 1...UInt64(UInt16.max), of: "a port", from: &reader)
        let generations = try BitColumn.read(count, in: 0...MemberClaim.counterLimit, of: "a generation", from: &reader)
        let incarnations = try BitColumn.read(count, in: 0...MemberClaim.counterLimit, of: "an incarnation", from: &reader)
        guard !attributes.isEmpty else { throw MalformedInput("packed members without a list of attributes") }
        let indices = try BitColumn.read(count, in: 0...UInt64(attributes.count - 1), of: "an index of attributes", from: &reader)
        rows = (0..<count).map { index in
            let record = MemberRecord(
                actor: ActorID(high: starts[index] | highs[index], low: lows[index]),
                address: Address(high: networks[index], low: hosts[index], port: UInt16(ports[index])), generation: generations[index])
            return Row(record: record, incarnation: incarnations[index], attributes: Int(indices[index]))
        }
    }
}

/// Encodes a column of integers as the first value, a mask of the bits in which any other value differs from it, and those bits of each
/// other value.
private enum BitColumn {
    /// `values` is not empty.
    static func write(_ values: [UInt64], to writer: inout ByteWriter) {
        let first = values[0]
        let mask = values.reduce(0) { $0 | ($1 ^ first) }
        writer.writeVarint(first)
        writer.writeVarint(mask)
        guard mask != 0 else { return }
        let runs = runs(of: mask)
        writer.write(capacity: bytes(values.count, mask)) { buffer in
            var (held, width, position): (UInt64, UInt64, Int) = (0, 0, 0)
            for value in values.dropFirst() {
                for run in runs {
                    held |= ((value &>> run.shift) & run.mask) &<< width
                    width += run.width
                    while width >= 8 {
                        buffer[position] = UInt8(truncatingIfNeeded: held)
                        (held, width, position) = (held >> 8, width - 8, position + 1)
                    }
                }
            }
            guard width > 0 else { return position }
            buffer[position] = UInt8(truncatingIfNeeded: held)
            return position + 1
        }
    }

    /// `count` is positive.
    static func read(
        _ count: Int, in range: ClosedRange<UInt64>, of what: StaticString, from reader: inout ByteReader
    ) throws(MalformedInput) -> [UInt64] {
        let first = try reader.readVarint()
        let mask = try reader.readVarint()
        let bits = try reader.read(count: bytes(count, mask))
        var values = [UInt64](repeating: first, count: count)
        let runs = runs(of: mask)
        bits.withUnsafeBytes { buffer in
            guard mask != 0 else { return }
            var (held, width, position): (UInt64, UInt64, Int) = (0, 0, 0)
            for index in 1..<count {
                var value = first & ~mask
                for run in runs {
                    while width < run.width {
                        held |= UInt64(buffer[position]) &<< width
                        (width, position) = (width + 8, position + 1)
                    }
                    value |= (held & run.mask) &<< run.shift
                    (held, width) = (held &>> run.width, width - run.width)
                }
                values[index] = value
            }
        }
        if let wild = values.first(where: { !range.contains($0) }) { throw MalformedInput("\(what): \(wild) is not in \(range)") }
        return values
    }

    private static func bytes(_ count: Int, _ mask: UInt64) -> Int { ((count - 1) * mask.nonzeroBitCount + 7) / 8 }

    /// The runs of adjacent bits in a mask, lowest first. A run has at most 56 bits, so that it fits in a word together with a partial
    /// byte.
    private static func runs(of mask: UInt64) -> [(shift: UInt64, width: UInt64, mask: UInt64)] {
        var runs: [(shift: UInt64, width: UInt64, mask: UInt64)] = []
        var rest = mask
        while rest != 0 {
            let shift = UInt64(rest.trailingZeroBitCount)
            let width = UInt64(min((~(rest >> shift)).trailingZeroBitCount, 56))
            let ones: UInt64 = (1 << width) - 1
            runs.append((shift, width, ones))
            rest &= ~(ones << shift)
        }
        return runs
    }
}
