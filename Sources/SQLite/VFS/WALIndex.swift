import CSQLite

/// A view of the WAL index, the shared memory of a database's connections ("The WAL-Index File Format" in
/// https://www.sqlite.org/walformat.html). It is valid while its connection is open.
package struct WALIndex {
    private let file: UnsafeMutablePointer<sqlite3_file>
    /// The first region.
    private let memory: UnsafeMutableRawPointer

    private static let regionBytes: Int32 = 32_768
    /// Each region starts with the page numbers of this many frames. In the first region the header replaces some of them.
    private static let regionSlots = 4_096
    private static let headerSlots = 34
    private static let pageBytesOffset = 14
    private static let framesOffset = 16
    private static let pagesOffset = 20
    private static let saltsOffset = 32
    /// The checksum covers the bytes before it. A second copy of the whole header follows.
    private static let checksumOffset = 40
    private static let headerBytes = 48
    private static let backfilledOffset = 96
    private static let attemptedOffset = 128

    /// Nil when the file has no shared memory mapped.
    init?(databaseFile file: UnsafeMutablePointer<sqlite3_file>) {
        guard let memory = Self.region(0, of: file) else { return nil }
        (self.file, self.memory) = (file, memory)
    }

    private static func region(_ number: Int32, of file: UnsafeMutablePointer<sqlite3_file>) -> UnsafeMutableRawPointer? {
        guard let methods = file.pointee.pMethods, methods.pointee.iVersion >= 2 else { return nil }
        var found: UnsafeMutableRawPointer?
        let code = withUnsafeMutablePointer(to: &found) { pointer in
            pointer.withMemoryRebound(to: UnsafeMutableRawPointer?.self, capacity: 1) {
                methods.pointee.xShmMap(file, number, regionBytes, 0, $0)
            }
        }
        return code == SQLITE_OK ? found : nil
    }

    /// The frames in a range that hold one of the pages, ascending and zero-based, found without reading the WAL file. This is a hint; the
    /// WAL itself is authoritative.
    package func frames(in range: Range<UInt32>, holding pages: [UInt32]) -> [(frame: UInt32, page: UInt32)] {
        var found: [(frame: UInt32, page: UInt32)] = []
        // A small bit filter rules out most other pages.
        var bits = SIMD8<UInt64>.zero
        for page in pages { bits[Int(page >> 6 & 7)] |= 1 << UInt64(page & 63) }
        forEachPage(in: range) { frame, page in
            if bits[Int(page >> 6 & 7)] >> UInt64(page & 63) & 1 != 0, pages.contains(page) { found.append((frame, page)) }
        }
        return found
    }

    /// Calls `body` with each frame and its page, ascending. Stops early if the index cannot be read.
    @inline(__always)
    private func forEachPage(in range: Range<UInt32>, _ body: (_ frame: UInt32, _ page: UInt32) -> Void) {
        var frame = Int(range.lowerBound)
        while frame < range.upperBound {
            let (number, first) = (frame + Self.headerSlots).quotientAndRemainder(dividingBy: Self.regionSlots)
            guard let region = Self.region(Int32(number), of: file) else { break }
            for slot in first..<min(Self.regionSlots, first + Int(range.upperBound) - frame) {
                body(UInt32(frame), region.load(fromByteOffset: 4 * slot, as: UInt32.self))
                frame += 1
            }
        }
    }

    /// The page that a frame holds; a hint as well.
    package func page(ofFrame frame: Int) -> UInt32? {
        let (number, slot) = (frame + Self.headerSlots).quotientAndRemainder(dividingBy: Self.regionSlots)
        return (number == 0 ? memory : Self.region(Int32(number), of: file))?.load(fromByteOffset: 4 * slot, as: UInt32.self)
    }

    /// The number of committed frames.
    package var frames: UInt32 { memory.load(fromByteOffset: Self.framesOffset, as: UInt32.self) }
    /// The size of the database in pages, according to the last commit frame.
    package var pages: UInt32 { memory.load(fromByteOffset: Self.pagesOffset, as: UInt32.self) }
    package var salts: UInt64 { memory.loadUnaligned(fromByteOffset: Self.saltsOffset, as: UInt64.self) }
    /// The number of frames that have been checkpointed (`nBackfill`).
    package var backfilled: UInt32 { memory.load(fromByteOffset: Self.backfilledOffset, as: UInt32.self) }
    /// The frames that the last checkpoint attempted. Greater than `backfilled` while it runs, or if it failed.
    package var attempted: UInt32 { memory.load(fromByteOffset: Self.attemptedOffset, as: UInt32.self) }
    /// Bytes of the committed frames, with their headers.
    package var bytes: Int64 { Int64(frames) * (pageBytes + 24) }
    /// Bytes of a page.
    package var pageBytes: Int64 {
        // 1 stands for 65,536.
        let number = memory.load(fromByteOffset: Self.pageBytesOffset, as: UInt16.self)
        return number == 1 ? 65_536 : Int64(number)
    }

    /// A consistent pair of salts and frame count, even while another connection writes.
    package var position: (salts: UInt64, frames: UInt32) {
        while true {
            let (salts, frames) = (salts, frames)
            if salts == self.salts { return (salts, frames) }
        }
    }

    /// True if the WAL has these salts and at least this many frames, or has been reset exactly once since.
    package func continues(_ salts: UInt64, _ frames: UInt32) -> Bool {
        let (present, count) = position
        if present == salts { return count >= frames }
        return count > 0 && Self.isNext(present, to: salts)
    }

    /// True if the WAL with these salts directly follows the other one.
    package static func isNext(_ salts: UInt64, to previous: UInt64) -> Bool {
        // A reset increments the first salt, which is stored big-endian.
        func number(_ salts: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: salts).byteSwapped }
        return number(salts) == number(previous) &+ 1
    }

    /// Marks the whole WAL as checkpointed, so that no connection reads from it and the next commit resets it.
    ///
    /// - Parameter pages: the size of the database, if it differs from what the WAL records.
    package func markBackfilled(pages: UInt32? = nil) {
        // With an empty WAL, SQLite uses the size of the file.
        if let pages, frames > 0 { setPages(pages) }
        let frames = frames
        memory.storeBytes(of: frames, toByteOffset: Self.attemptedOffset, as: UInt32.self)
        memory.storeBytes(of: frames, toByteOffset: Self.backfilledOffset, as: UInt32.self)
    }

    private func setPages(_ pages: UInt32) {
        memory.storeBytes(of: pages, toByteOffset: Self.pagesOffset, as: UInt32.self)
        var sum: (UInt32, UInt32) = (0, 0)
        for offset in stride(from: 0, to: Self.checksumOffset, by: 8) {
            sum.0 &+= memory.load(fromByteOffset: offset, as: UInt32.self) &+ sum.1
            sum.1 &+= memory.load(fromByteOffset: offset + 4, as: UInt32.self) &+ sum.0
        }
        memory.storeBytes(of: sum.0, toByteOffset: Self.checksumOffset, as: UInt32.self)
        memory.storeBytes(of: sum.1, toByteOffset: Self.checksumOffset + 4, as: UInt32.self)
        (memory + Self.headerBytes).copyMemory(from: memory, byteCount: Self.headerBytes)
    }
}
