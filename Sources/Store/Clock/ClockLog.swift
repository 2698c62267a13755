import PatinaCore

/// A local version's changes to clocks and tombstones. They are stored in the version's row until they are flushed to the clock tables.
///
/// For each clock or tombstone, in the order of the changes:
///
/// | field | form |
/// |---|---|
/// | table id × 8 + 4 if by packed key + operation (0 clock, 1 clock dropped, 2 tombstone, 3 tombstone dropped) | varint |
/// | the rowid, as the ZigZag difference from the previous one; or the length-prefixed packed key | varint; bytes |
/// | a clock: its length-prefixed record | bytes |
/// | a tombstone: causal length, sequence number (its site and version are those of the log) | varints |
struct ClockLog {
    private(set) var bytes: [UInt8] = []
    private var lastRowid: Int64 = 0

    init() {}

    /// - Parameter rows: the expected number of rows.
    init(rows: Int) { bytes.reserveCapacity(Self.rowBytes * rows) }

    /// The approximate size of one entry.
    private static let rowBytes = 40

    private enum Operation: UInt64 {
        case clock, droppedClock, tombstone, droppedTombstone
    }

    private static let byKey: UInt64 = 4

    mutating func set(_ table: Table, rowid: Int64, _ key: UnsafeRawBufferPointer, record: [UInt8]) {
        guard table.keying != .packedKey else {
            appendKey(.clock, table, key)
            appendVarint(UInt64(record.count), to: &bytes)
            return bytes.append(contentsOf: record)
        }
        // This makes the array grow only once.
        withUnsafeTemporaryAllocation(byteCount: 3 * HookValue.longestVarint + record.count, alignment: 1) { memory in
            var writer = EncodedValues(memory)
            writer.appendVarint(UInt64(table.id) << 3 | Operation.clock.rawValue)
            writer.appendVarint(step(to: rowid))
            writer.appendVarint(UInt64(record.count))
            record.withUnsafeBytes { writer.append($0) }
            bytes.append(contentsOf: writer.written)
        }
    }

    /// Delta-encodes a rowid.
    private mutating func step(to rowid: Int64) -> UInt64 {
        let difference = rowid &- lastRowid
        lastRowid = rowid
        return UInt64(bitPattern: difference << 1 ^ difference >> 63)
    }

    mutating func drop(_ table: Table, rowid: Int64, _ key: UnsafeRawBufferPointer) { appendPlace(.droppedClock, table, rowid, key) }

    mutating func setTombstone(_ table: Table, _ key: UnsafeRawBufferPointer, causalLength: UInt64, sequence: UInt64) {
        appendKey(.tombstone, table, key)
        appendVarint(causalLength, to: &bytes)
        appendVarint(sequence, to: &bytes)
    }

    mutating func dropTombstone(_ table: Table, _ key: UnsafeRawBufferPointer) { appendKey(.droppedTombstone, table, key) }

    private mutating func appendPlace(_ operation: Operation, _ table: Table, _ rowid: Int64, _ key: UnsafeRawBufferPointer) {
        guard table.keying != .packedKey else { return appendKey(operation, table, key) }
        appendVarint(UInt64(table.id) << 3 | operation.rawValue, to: &bytes)
        let step = step(to: rowid)
        appendVarint(step, to: &bytes)
    }

    private mutating func appendKey(_ operation: Operation, _ table: Table, _ key: UnsafeRawBufferPointer) {
        appendVarint(UInt64(table.id) << 3 | Self.byKey | operation.rawValue, to: &bytes)
        appendVarint(UInt64(key.count), to: &bytes)
        bytes.append(contentsOf: key)
    }

    /// Applies the log of version `id` to the overlay. It never traps on invalid input.
    static func replay(_ bytes: [UInt8], of id: Int64, into overlay: ClockOverlay) throws(MalformedInput) {
        try bytes.withBytes { (bytes) throws(MalformedInput) in
            var reader = RecordReader(bytes)
            var rowid: Int64 = 0
            while !reader.isAtEnd { try replay(&reader, after: &rowid, of: id, into: overlay) }
        }
        overlay.took(id, logBytes: bytes.count)
    }

    /// One clock or tombstone.
    private static func replay(
        _ reader: inout RecordReader, after rowid: inout Int64, of id: Int64, into overlay: ClockOverlay
    ) throws(MalformedInput) {
        let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
        let head = try reader.readVarint()
        let table = Int64(head >> 3)
        guard let operation = Operation(rawValue: head & 3) else { throw MalformedInput("an unknown change of a clock") }
        if head & byKey == 0 {
            guard operation == .clock || operation == .droppedClock else { throw MalformedInput("a tombstone without a key") }
            let difference = try reader.readVarint()
            rowid &+= Int64(bitPattern: difference >> 1) ^ -Int64(bitPattern: difference & 1)
            return overlay.set(table, rowid: rowid, operation == .clock ? try readRecord(&reader) : nothing, of: id)
        }
        let key = try reader.readBytes()
        switch operation {
        case .clock: overlay.set(table, .keyClock, key, try readRecord(&reader), of: id)
        case .droppedClock: overlay.set(table, .keyClock, key, nothing, of: id)
        case .tombstone:
            let (causalLength, sequence) = (try reader.readVarint(), try reader.readVarint())
            withUnsafeTemporaryAllocation(byteCount: RecordWriter.limit(cells: 0), alignment: 1) { memory in
                var tombstone = RecordWriter(memory)
                tombstone.append(causalLength)
                tombstone.append(UInt64(id >> Int64(Bookkeeping.versionBits)))
                tombstone.append(Bookkeeping.version(ofID: id))
                tombstone.append(sequence)
                overlay.set(table, .tombstone, key, tombstone.written, of: id)
            }
        case .droppedTombstone: overlay.set(table, .tombstone, key, nothing, of: id)
        }
    }

    private static func readRecord(_ reader: inout RecordReader) throws(MalformedInput) -> UnsafeRawBufferPointer {
        let record = try reader.readBytes()
        if record.isEmpty { throw MalformedInput("an empty clock record") }
        return record
    }
}
