import PatinaJSON
import PatinaStore

/// Writes rows as lines of JSON, `{"row":[7,[1,"x"]]}`, into memory of its own. A long answer spends much of its time here: room is made
/// once for a row, and then each byte is one store.
struct RowWriter: ~Copyable {
    private var memory: UnsafeMutableRawBufferPointer
    /// Bytes that were written and not taken.
    private(set) var count = 0
    var blobs = BlobForm.numbers

    init(capacity: Int) { memory = .allocate(byteCount: max(capacity, 256), alignment: 8) }

    deinit { memory.deallocate() }

    /// What was written, which is forgotten here.
    mutating func take() -> [UInt8] {
        defer { count = 0 }
        return Array(UnsafeRawBufferPointer(rebasing: memory[..<count]))
    }

    /// A line that is no row.
    mutating func line(_ body: (inout JSONWriter) -> Void) { write(leaving: 0, body) }

    mutating func append(row: UnsafeBufferPointer<Cell>, number: Int64) {
        var most = 48
        for cell in row { most += Self.mostBytes(cell) }
        makeRoom(most)
        write(#"{"row":["#)
        write(number)
        write(",[")
        for index in row.indices {
            if index > 0 { write(",") }
            most -= Self.mostBytes(row[index])
            write(row[index], leaving: most)
        }
        write("]]}\n")
    }

    /// A comma included. Text that is written otherwise, reals and blobs make their own room.
    private static func mostBytes(_ cell: Cell) -> Int {
        if case .text(let text) = cell { text.count + 3 } else { 24 }
    }

    private mutating func makeRoom(_ bytes: Int) {
        guard memory.count - count < bytes else { return }
        let larger = UnsafeMutableRawBufferPointer.allocate(byteCount: max(2 * memory.count, count + bytes), alignment: 8)
        larger.copyMemory(from: UnsafeRawBufferPointer(rebasing: memory[..<count]))
        memory.deallocate()
        memory = larger
    }

    // MARK: Within the room that was made

    /// - Parameter rest: bytes that the rest of the row may take.
    private mutating func write(_ cell: Cell, leaving rest: Int) {
        switch cell {
        case .null: write("null")
        case .integer(let number): write(number)
        case .text(let text) where Self.isPlain(text):
            write("\"")
            copy(text)
            write("\"")
        case .text(let text): write(leaving: rest) { $0.text(text) }
        case .real(let number): write(leaving: rest) { $0.real(number) }
        case .blob(let blob): write(leaving: rest) { [blobs] in $0.blob(blob, as: blobs) }
        }
    }

    /// What is rare, or slow by itself, with room of its own.
    private mutating func write(leaving rest: Int, _ body: (inout JSONWriter) -> Void) {
        var writer = JSONWriter(capacity: 64)
        body(&writer)
        makeRoom(writer.count + rest)
        writer.bytes.withUnsafeBytes { copy($0) }
    }

    /// True when the text is written as it is: ASCII without quotes, backslashes and control characters. Eight bytes at a time.
    private static func isPlain(_ text: UnsafeRawBufferPointer) -> Bool {
        let ones: UInt64 = 0x0101_0101_0101_0101
        // The highest bit of some byte is set when one is not ASCII, is below a blank, or equals what it is compared with.
        func special(_ word: UInt64) -> UInt64 {
            word | (word &- ones &* 0x20) | ((word ^ (ones &* 0x22)) &- ones) | ((word ^ (ones &* 0x5C)) &- ones)
        }
        var found: UInt64 = 0
        if text.count < 8 {
            found = special(text.reduce(ones &* 0x41) { $0 << 8 | UInt64($1) })
        } else {
            found = special(text.loadUnaligned(fromByteOffset: text.count - 8, as: UInt64.self))
            for word in 0..<text.count / 8 { found |= special(text.loadUnaligned(fromByteOffset: 8 &* word, as: UInt64.self)) }
        }
        return found & (ones &* 0x80) == 0
    }

    private mutating func write(_ text: StaticString) {
        copy(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    private mutating func copy(_ bytes: UnsafeRawBufferPointer) {
        guard let base = memory.baseAddress, let source = bytes.baseAddress else { return }
        (base + count).copyMemory(from: source, byteCount: bytes.count)
        count += bytes.count
    }

    private mutating func write(_ number: Int64) {
        if number < 0 { write("-") }
        var rest = number.magnitude
        var digits = 1
        var bound: UInt64 = 10
        while rest >= bound {
            digits += 1
            let (next, isOver) = bound.multipliedReportingOverflow(by: 10)
            if isOver { break }
            bound = next
        }
        // A copy: a store through the property might have changed it, for all that the compiler knows.
        let memory = memory
        var place = count + digits
        count = place
        repeat {
            place &-= 1
            memory[place] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        } while rest > 0
    }
}
