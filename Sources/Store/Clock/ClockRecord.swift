import PatinaCore

/// Encodes and decodes the stored clock of a live row, which is one blob per row:
///
/// | field | form |
/// |---|---|
/// | low 32 bits of the key's hash | 4 bytes, little endian; only for `Keying.rowid` |
/// | causal length × 4 + sentinel (0 none, 1 real, 2 derived) | varint |
/// | sentinel: site, version, sequence | varints, if there is one |
/// | for each (site, version) that wrote cells: site, version | varints |
/// | … and the cells | a `CellRun` |
///
/// A row that one transaction wrote completely takes about ten bytes, regardless of the number of columns.
enum ClockRecord {
    static func encode(_ clock: RowClock, hash: UInt32?, into bytes: inout [UInt8]) {
        encode(causalLength: clock.causalLength, sentinel: clock.sentinel, count: clock.cells.count, hash: hash, into: &bytes) {
            clock.cells[$0]
        }
    }

    /// - Parameter cell: the cell at an index below `count`, in ascending order of column.
    @inline(__always)
    static func encode(
        causalLength: UInt64, sentinel: SentinelClock?, count: Int, hash: UInt32?, into bytes: inout [UInt8], cell: (Int) -> CellClock
    ) {
        bytes.removeAll(keepingCapacity: true)
        withUnsafeTemporaryAllocation(byteCount: RecordWriter.limit(cells: count), alignment: 4) { memory in
            var writer = RecordWriter(memory)
            writer.appendHead(hash, causalLength, sentinel)
            withUnsafeTemporaryAllocation(of: CellNumbers.self, capacity: count) { numbers in
                var (start, done) = (0, 0)
                while done < count {
                    let first = cell(start)
                    let isOfEarlierGroup = (0..<start).contains { cell($0).site == first.site && cell($0).version == first.version }
                    if !isOfEarlierGroup {
                        var size = 0
                        for index in start..<count {
                            let next = cell(index)
                            guard next.site == first.site, next.version == first.version else { continue }
                            numbers.initializeElement(
                                at: size, to: CellNumbers(column: next.column, columnVersion: next.columnVersion, sequence: next.sequence))
                            size += 1
                        }
                        writer.append(UInt64(first.site))
                        writer.append(first.version)
                        writer.appendRun(UnsafeBufferPointer(rebasing: numbers[..<size]))
                        done += size
                    }
                    start += 1
                }
            }
            bytes.append(contentsOf: writer.written)
        }
    }

    /// The record of a row that one version wrote whole, with column versions 1.
    static func encodeFresh(
        columns: Int, sequence: UInt64, site: Int, version: UInt64, causalLength: UInt64, sentinel: SentinelClock?, hash: UInt32?,
        into bytes: inout [UInt8]
    ) {
        bytes.removeAll(keepingCapacity: true)
        withUnsafeTemporaryAllocation(byteCount: RecordWriter.limit(cells: 1), alignment: 4) { memory in
            var writer = RecordWriter(memory)
            writer.appendHead(hash, causalLength, sentinel)
            if columns > 0 {
                writer.append(UInt64(site))
                writer.append(version)
                writer.appendFreshRun(count: columns, sequence: sequence)
            }
            bytes.append(contentsOf: writer.written)
        }
    }

    /// The record of a row that one version inserted, with a cell for each column in order.
    static func encodeInserted(_ cells: [CellChange], site: Int, version: UInt64, hash: UInt32?, into bytes: inout [UInt8]) {
        bytes.removeAll(keepingCapacity: true)
        appendHead(hash, 1, nil, to: &bytes)
        appendVarint(UInt64(site), to: &bytes)
        appendVarint(version, to: &bytes)
        withUnsafeTemporaryAllocation(of: CellNumbers.self, capacity: cells.count) { numbers in
            for index in cells.indices {
                let cell = CellNumbers(
                    column: cells[index].column, columnVersion: cells[index].columnVersion, sequence: cells[index].sequence)
                numbers.initializeElement(at: index, to: cell)
            }
            CellRun.append(UnsafeBufferPointer(rebasing: numbers[..<cells.count]), to: &bytes)
        }
    }

    private static func appendHead(_ hash: UInt32?, _ causalLength: UInt64, _ sentinel: SentinelClock?, to bytes: inout [UInt8]) {
        if let hash { withUnsafeBytes(of: hash.littleEndian) { bytes.append(contentsOf: $0) } }
        guard let sentinel else {
            appendVarint(causalLength << 2, to: &bytes)
            return
        }
        appendVarint(causalLength << 2 | (sentinel.isDerived ? 2 : 1), to: &bytes)
        appendVarint(UInt64(sentinel.site), to: &bytes)
        appendVarint(sentinel.version, to: &bytes)
        appendVarint(sentinel.sequence, to: &bytes)
    }

    /// Decodes a record. The hash is nil unless `keying` is by rowid. It never traps on invalid input.
    ///
    /// - Parameter make: converts each cell to the caller's type.
    @inline(__always)
    static func decode<Cell>(
        _ bytes: UnsafeRawBufferPointer, keying: Keying, columns: Int, sites: Int, _ make: (CellClock) -> Cell
    ) throws(MalformedInput) -> DecodedClock<Cell> {
        var clock = DecodedClock<Cell>(causalLength: 0, hash: nil)
        var failure: MalformedInput?
        withUnsafeTemporaryAllocation(of: CellClock.self, capacity: columns) { cells in
            do throws(MalformedInput) {
                let (head, count) = try decode(
                    bytes, keying: keying, sites: sites, into: UnsafeMutableBufferPointer(rebasing: cells[..<columns]))
                clock = DecodedClock(causalLength: head.causalLength, sentinel: head.sentinel, hash: head.hash)
                // Creating an array with a size looks up its type metadata at run time, which costs more than filling it.
                if count > 0 { clock.cells.reserveCapacity(count) }
                for index in 0..<count { clock.cells.append(make(cells[index])) }
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
        return clock
    }

    /// The fields of a record that precede its cells.
    typealias Head = (hash: UInt32?, causalLength: UInt64, sentinel: SentinelClock?)

    /// Decodes a record without allocating. Returns the number of cells.
    ///
    /// - Parameter cells: a buffer with exactly one slot for each column.
    static func decode(
        _ bytes: UnsafeRawBufferPointer, keying: Keying, sites: Int, into cells: UnsafeMutableBufferPointer<CellClock>
    ) throws(MalformedInput) -> (head: Head, count: Int) {
        var reader = RecordReader(bytes)
        let hash = keying == .rowid ? try reader.readWord() : nil
        let head = try reader.readVarint()
        guard head >> 2 & 1 == 1 else { throw MalformedInput("a live row has the causal length \(head >> 2)") }
        var sentinel: SentinelClock?
        switch head & 3 {
        case 0: break
        case 1, 2:
            let site = try reader.readSite(sites)
            sentinel = SentinelClock(
                site: site, version: try reader.readCounter(), sequence: try reader.readCounter(), isDerived: head & 3 == 2)
        default: throw MalformedInput("an unknown kind of sentinel")
        }
        return ((hash, min(head >> 2, CellRun.versionLimit - 1), sentinel), try reader.readCells(into: cells, sites: sites))
    }
}

/// A decoded `ClockRecord`, with cells of the caller's type.
struct DecodedClock<Cell> {
    var causalLength: UInt64
    var sentinel: SentinelClock?
    /// The cells, in ascending order of column.
    var cells: [Cell] = []
    /// The low bits of the hash of the row's key; nil for tables whose records have none.
    let hash: UInt32?
}

typealias FoundClock = DecodedClock<CellClock>

extension FoundClock {
    var clock: RowClock { RowClock(causalLength: causalLength, sentinel: sentinel, cells: cells) }

    init(_ clock: RowClock, hash: UInt32?) {
        self.init(causalLength: clock.causalLength, sentinel: clock.sentinel, cells: clock.cells, hash: hash)
    }
}

/// Reads a record in place from unsafe memory, as `ByteReader` and `CellRun` do from an array.
struct RecordReader {
    private let bytes: UnsafeRawBufferPointer
    private var position = 0

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    var isAtEnd: Bool { position == bytes.count }

    mutating func readWord() throws(MalformedInput) -> UInt32 {
        guard bytes.count - position >= 4 else { throw MalformedInput("truncated: a hash is missing") }
        defer { position += 4 }
        return UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: position, as: UInt32.self))
    }

    @inline(__always)
    mutating func readVarint() throws(MalformedInput) -> UInt64 {
        guard position < bytes.count else { throw MalformedInput("truncated: a byte is missing") }
        let first = bytes[position]
        if first < 0x80 {
            position += 1
            return UInt64(first)
        }
        return try readLongVarint()
    }

    private mutating func readLongVarint() throws(MalformedInput) -> UInt64 {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while true {
            guard position < bytes.count else { throw MalformedInput("truncated: a byte is missing") }
            let byte = bytes[position]
            position += 1
            if shift == 63, byte > 1 { throw MalformedInput("a varint exceeds 64 bits") }
            value |= UInt64(byte & 0x7F) << shift
            if byte & 0x80 == 0 { return value }
            shift += 7
        }
    }

    /// Reads length-prefixed bytes.
    mutating func readBytes() throws(MalformedInput) -> UnsafeRawBufferPointer {
        let count = try readVarint()
        guard count <= UInt64(bytes.count - position) else { throw MalformedInput("truncated: \(count) bytes are missing") }
        defer { position += Int(count) }
        return UnsafeRawBufferPointer(rebasing: bytes[position..<position + Int(count)])
    }

    /// A varint below `CellRun.counterLimit`.
    @inline(__always)
    mutating func readCounter() throws(MalformedInput) -> UInt64 {
        let value = try readVarint()
        guard value < CellRun.counterLimit else { throw MalformedInput("counter \(value) is over the limit of 2^56") }
        return value
    }

    /// Reads a column version. Older releases let peers raise one to the counter limit, and then wrote the next number.
    @inline(__always)
    mutating func readVersion() throws(MalformedInput) -> UInt64 { min(try readVarint(), CellRun.counterLimit - 1) }

    mutating func readSite(_ sites: Int) throws(MalformedInput) -> Int {
        let site = try readVarint()
        guard site < UInt64(sites) else { throw MalformedInput("site \(site) of \(sites)") }
        return Int(site)
    }

    private mutating func readColumn(limit: Int) throws(MalformedInput) -> Int {
        let column = try readVarint()
        guard column <= UInt64(limit) else { throw MalformedInput("column: \(column) is over the limit of \(limit)") }
        return Int(column)
    }

    /// Reads the remaining groups of cells, sorts the cells by column, and returns their number.
    ///
    /// - Parameter cells: a buffer with exactly one slot for each column.
    mutating func readCells(into cells: UnsafeMutableBufferPointer<CellClock>, sites: Int) throws(MalformedInput) -> Int {
        var count = 0
        while !isAtEnd {
            let site = try readSite(sites)
            let version = try readCounter()
            count += try readRun(into: UnsafeMutableBufferPointer(rebasing: cells[count...]), site, version, columnLimit: cells.count)
        }
        // Insertion sort suits a few cells in a few ascending groups.
        if count <= Self.insertionLimit {
            for index in 1..<max(count, 1) {
                let cell = cells[index]
                var place = index
                while place > 0, cells[place - 1].column > cell.column {
                    cells[place] = cells[place - 1]
                    place -= 1
                }
                if place != index { cells[place] = cell }
            }
        } else {
            var all = UnsafeMutableBufferPointer(rebasing: cells[..<count])
            all.sort { $0.column < $1.column }
        }
        for index in 1..<max(count, 1) where cells[index].column == cells[index - 1].column {
            throw MalformedInput("column \(cells[index].column) has two cells")
        }
        return count
    }

    /// More cells than this are sorted with the library's sort, to avoid quadratic time.
    private static let insertionLimit = 32

    /// Reads a non-empty `CellRun` into `cells`, and returns its number of cells.
    private mutating func readRun(
        into cells: UnsafeMutableBufferPointer<CellClock>, _ site: Int, _ version: UInt64, columnLimit: Int
    ) throws(MalformedInput) -> Int {
        let head = try readVarint()
        guard head >> 3 <= UInt64(columnLimit) else { throw MalformedInput("a row has \(head >> 3) cells in \(columnLimit) columns") }
        let count = Int(head >> 3)
        guard count > 0 else { throw MalformedInput("an empty group of cells") }
        guard count <= cells.count else { throw MalformedInput("a row has two cells of one of \(columnLimit) columns") }
        var column = head & 1 != 0 ? try readColumn(limit: columnLimit - count) : 0
        for index in 0..<count {
            if head & 1 == 0 { column = try readColumn(limit: columnLimit - 1) }
            cells.initializeElement(at: index, to: CellClock(column: column, columnVersion: 0, site: site, version: version, sequence: 0))
            column += 1
        }
        var columnVersion = head & 2 != 0 ? try readVersion() : 0
        for index in 0..<count {
            if head & 2 == 0 { columnVersion = try readVersion() }
            cells[index].columnVersion = columnVersion
        }
        var sequence = head & 4 != 0 ? try readCounter() : 0
        for index in 0..<count {
            if head & 4 == 0 { sequence = try readCounter() }
            cells[index].sequence = sequence
            sequence += 1
        }
        return count
    }
}

/// Writes a record into preallocated memory, which avoids an array's capacity check for each byte.
struct RecordWriter {
    private let memory: UnsafeMutableRawBufferPointer
    private(set) var count = 0

    private static let longestVarint = 10

    /// The largest possible size of a record with this many cells.
    static func limit(cells: Int) -> Int { 4 + 4 * longestVarint + cells * 6 * longestVarint }

    init(_ memory: UnsafeMutableRawBufferPointer) { self.memory = memory }

    var written: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: memory[..<count]) }

    @inline(__always)
    mutating func append(_ value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            memory[count] = UInt8(truncatingIfNeeded: rest) | 0x80
            count += 1
            rest >>= 7
        }
        memory[count] = UInt8(truncatingIfNeeded: rest)
        count += 1
    }

    mutating func appendHead(_ hash: UInt32?, _ causalLength: UInt64, _ sentinel: SentinelClock?) {
        if let hash {
            memory.storeBytes(of: hash.littleEndian, toByteOffset: count, as: UInt32.self)
            count += 4
        }
        guard let sentinel else { return append(causalLength << 2) }
        append(causalLength << 2 | (sentinel.isDerived ? 2 : 1))
        append(UInt64(sentinel.site))
        append(sentinel.version)
        append(sentinel.sequence)
    }

    /// As `CellRun.appendFresh`, of at least one cell.
    mutating func appendFreshRun(count: Int, sequence: UInt64) {
        append(UInt64(count << 3 | 7))
        append(0)
        append(1)
        append(sequence)
    }

    /// Appends cells in the encoding of `CellRun.append`.
    mutating func appendRun(_ cells: UnsafeBufferPointer<CellNumbers>) {
        var (columnsFollow, versionsEqual, sequencesFollow) = (true, true, true)
        for index in 1..<max(cells.count, 1) {
            let (previous, cell) = (cells[index - 1], cells[index])
            if cell.column != previous.column + 1 { columnsFollow = false }
            if cell.columnVersion != previous.columnVersion { versionsEqual = false }
            if cell.sequence != previous.sequence &+ 1 { sequencesFollow = false }
        }
        append(UInt64(cells.count << 3 | (columnsFollow ? 1 : 0) | (versionsEqual ? 2 : 0) | (sequencesFollow ? 4 : 0)))
        for index in 0..<(columnsFollow ? min(cells.count, 1) : cells.count) { append(UInt64(cells[index].column)) }
        for index in 0..<(versionsEqual ? min(cells.count, 1) : cells.count) { append(cells[index].columnVersion) }
        for index in 0..<(sequencesFollow ? min(cells.count, 1) : cells.count) { append(cells[index].sequence) }
    }
}
