import PatinaJSON
import PatinaStore

/// Encodes rows as JSON lines, `{"row":[7,[1,"x"]]}`, into its own buffer. Large responses spend much of their time here, so digits and
/// text are written a machine word at a time, through a pointer that stays in a register.
struct RowWriter: ~Copyable {
    /// Dangling until the first write. The writing thread allocates the buffer, so it can also free it without a lock.
    private var memory = UnsafeMutableRawPointer(bitPattern: 8).unsafelyUnwrapped
    private var capacity = 0
    /// The number of bytes written since the last `take`.
    private(set) var count = 0
    var blobs = BlobForm.numbers

    init() {}

    deinit { if capacity > 0 { memory.deallocate() } }

    /// Returns the written bytes and empties the buffer.
    mutating func take() -> [UInt8] {
        defer { count = 0 }
        return Array(UnsafeRawBufferPointer(start: memory, count: count))
    }

    /// Writes a line that is not a row.
    mutating func line(_ body: (inout JSONWriter) -> Void) { write(body) }

    mutating func append(row: UnsafeBufferPointer<Cell>, number: Int64) {
        var output = output(Self.spare)
        output.put(#"{"row":["#)
        output.put(number)
        output.put(",[")
        for cell in row {
            switch cell {
            case .null:
                ensureCapacity(Self.spare, in: &output)
                output.put("null")
            case .integer(let number):
                ensureCapacity(Self.spare, in: &output)
                output.put(number)
            case .text(let text):
                ensureCapacity(text.count &+ Self.spare, in: &output)
                if !output.put(ifPlain: text) { output = write(cell, behind: output) }
            case .real, .blob: output = write(cell, behind: output)
            }
            output.put(",")
        }
        if !row.isEmpty { output.cursor -= 1 }
        output.put("]]}\n")
        count = written(output)
    }

    /// Enough space for a number, its punctuation and the bytes that a word-sized store writes past its digits.
    private static var spare: Int { 48 }

    /// The slow path, for rare or inherently slow values.
    @inline(never)
    private mutating func write(_ cell: Cell, behind before: Output) -> Output {
        count = written(before)
        write { [blobs] writer in
            switch cell {
            case .null: writer.null()
            case .integer(let number): writer.integer(number)
            case .real(let number): writer.real(number)
            case .text(let text): writer.text(text)
            case .blob(let blob): writer.blob(blob, as: blobs)
            }
        }
        return output(Self.spare)
    }

    private mutating func write(_ body: (inout JSONWriter) -> Void) {
        var writer = JSONWriter(capacity: 64)
        body(&writer)
        let output = output(writer.count + Self.spare)
        writer.bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(start: output.cursor, count: $0.count).copyMemory(from: $0) }
        count += writer.count
    }

    // MARK: Buffers

    /// The write position, with at least `bytes` of free capacity.
    @inline(__always)
    private mutating func output(_ bytes: Int) -> Output {
        if capacity &- count < bytes { grow(by: bytes) }
        return Output(cursor: memory + count, end: memory + capacity)
    }

    @inline(__always)
    private mutating func ensureCapacity(_ bytes: Int, in output: inout Output) {
        guard output.end - output.cursor < bytes else { return }
        count = written(output)
        output = self.output(bytes)
    }

    private func written(_ output: Output) -> Int { output.cursor - memory }

    @inline(never)
    private mutating func grow(by bytes: Int) {
        let wanted = max(2 * capacity, count + bytes, 256)
        let larger = UnsafeMutableRawPointer.allocate(byteCount: wanted, alignment: 8)
        if capacity > 0 {
            larger.copyMemory(from: memory, byteCount: count)
            memory.deallocate()
        }
        (memory, capacity) = (larger, wanted)
    }
}

/// A write cursor into capacity that `RowWriter` has already reserved.
private struct Output {
    var cursor: UnsafeMutableRawPointer
    let end: UnsafeMutableRawPointer

    private static var ones: UInt64 { 0x0101_0101_0101_0101 }
    private static var eightDigits: UInt64 { 100_000_000 }

    @inline(__always)
    mutating func put(_ text: StaticString) {
        cursor.copyMemory(from: text.utf8Start, byteCount: text.utf8CodeUnitCount)
        cursor += text.utf8CodeUnitCount
        assert(cursor <= end, "the capacity was reserved")
    }

    /// Writes at most 20 bytes, and may overwrite the 7 bytes after them.
    @inline(__always)
    mutating func put(_ number: Int64) {
        if number < 0 { put("-") }
        let magnitude = number.magnitude
        if magnitude < Self.eightDigits { return put(leading: magnitude) }
        let upper = magnitude / Self.eightDigits
        if upper < Self.eightDigits {
            put(leading: upper)
        } else {
            put(leading: upper / Self.eightDigits)
            put(digits: Self.digits(upper % Self.eightDigits), count: 8)
        }
        put(digits: Self.digits(magnitude % Self.eightDigits), count: 8)
    }

    /// Writes a number of up to eight digits without leading zeros.
    @inline(__always)
    private mutating func put(leading number: UInt64) {
        let digits = Self.digits(number)
        // The last digit is written even if it is zero.
        let zeros = (digits | 1 << 56).trailingZeroBitCount &>> 3
        put(digits: digits &>> (8 &* zeros), count: 8 &- zeros)
    }

    @inline(__always)
    private mutating func put(digits: UInt64, count: Int) {
        assert(cursor + 8 <= end, "the capacity was reserved")
        cursor.storeBytes(of: (digits | Self.ones &* 0x30).littleEndian, as: UInt64.self)
        cursor += count
    }

    /// The eight decimal digits of a number, with the first in the lowest byte. The number is halved three times, all parts in parallel.
    /// Below 10,000, division by 100 is `* 10,486 >> 20`; below 100, division by 10 is `* 103 >> 10`.
    @inline(__always)
    private static func digits(_ number: UInt64) -> UInt64 {
        let fours = number / 10_000 | (number % 10_000) << 32
        let hundreds = (fours &* 10_486) >> 20 & 0x0000_007F_0000_007F
        let twos = hundreds | (fours &- hundreds &* 100) << 16
        let tens = (twos &* 103) >> 10 & 0x000F_000F_000F_000F
        return tens | (twos &- tens &* 10) << 8
    }

    /// Writes a quoted string if it needs no escaping: ASCII without quotes, backslashes or control characters. The check runs during the
    /// copy. Returns false if the string needs the slow path.
    @inline(__always)
    mutating func put(ifPlain text: UnsafeRawBufferPointer) -> Bool {
        let (count, target) = (text.count, cursor + 1)
        assert(target + count < end, "the capacity was reserved")
        var found: UInt64 = 0
        if let source = text.baseAddress {
            @inline(__always)
            func copy<Word: FixedWidthInteger & BitwiseCopyable>(_: Word.Type, at offset: Int) -> UInt64 {
                let word = source.loadUnaligned(fromByteOffset: offset, as: Word.self)
                target.storeBytes(of: word, toByteOffset: offset, as: Word.self)
                return UInt64(truncatingIfNeeded: word)
            }
            // The last word overlaps the previous one, so nothing is read past the end of the string.
            if count >= 8 {
                var offset = 0
                while offset < count &- 8 {
                    found |= Self.special(copy(UInt64.self, at: offset))
                    offset &+= 8
                }
                found |= Self.special(copy(UInt64.self, at: count &- 8))
            } else if count >= 4 {
                found = Self.special(copy(UInt32.self, at: 0) | copy(UInt32.self, at: count &- 4) << 32)
            } else if count > 0 {
                let bytes = copy(UInt8.self, at: 0) | copy(UInt8.self, at: count &>> 1) << 8 | copy(UInt8.self, at: count &- 1) << 16
                found = Self.special(bytes | (Self.ones &* 0x41) << 24)
            }
        }
        guard found & (Self.ones &* 0x80) == 0 else { return false }
        put("\"")
        cursor += count
        put("\"")
        return true
    }

    /// Sets the high bit of some byte if any byte is non-ASCII, a control character, a quote or a backslash.
    @inline(__always)
    private static func special(_ word: UInt64) -> UInt64 {
        let (quotes, backslashes) = (word ^ (ones &* 0x22), word ^ (ones &* 0x5C))
        return word | (word &- ones &* 0x20) | (quotes &- ones) | (backslashes &- ones)
    }
}
