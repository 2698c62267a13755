import CSQLite

/// The memory that a database's connections share about its log, as SQLite lays it out ("The WAL-Index File Format" of
/// https://www.sqlite.org/walformat.html). Valid as long as its connection is open.
package struct LogIndex {
    private let file: UnsafeMutablePointer<sqlite3_file>
    /// The first region.
    private let memory: UnsafeMutableRawPointer

    private static let regionBytes: Int32 = 32_768
    /// Each region begins with the numbers of the pages of so many frames. In the first one the header takes the place of some.
    private static let regionSlots = 4_096
    private static let headerSlots = 34
    private static let pageBytesOffset = 14
    private static let framesOffset = 16
    private static let pagesOffset = 20
    private static let saltsOffset = 32
    /// What the checksum stands for is before it. Behind it all of this stands once more.
    private static let checksumOffset = 40
    private static let headerBytes = 48
    private static let movedOffset = 96
    private static let attemptedOffset = 128

    /// Nil when the file has no shared memory mapped.
    package init?(databaseFile file: UnsafeMutablePointer<sqlite3_file>) {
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

    /// Those of the frames that hold one of the pages, ascending, without a system call for each. Frames count from 0. A hint: the log
    /// itself has the last word.
    package func frames(in range: Range<UInt32>, holding pages: [UInt32]) -> [(frame: UInt32, page: UInt32)] {
        var found: [(frame: UInt32, page: UInt32)] = []
        // One bit for each of them rules most other pages out.
        var bits = SIMD8<UInt64>.zero
        for page in pages { bits[Int(page >> 6 & 7)] |= 1 << UInt64(page & 63) }
        forEachPage(in: range) { frame, page in
            if bits[Int(page >> 6 & 7)] >> UInt64(page & 63) & 1 != 0, pages.contains(page) { found.append((frame, page)) }
        }
        return found
    }

    /// Calls `body` with frames and their pages, ascending. It ends early where the index cannot be read.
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

    /// Frames of the log that are committed.
    package var frames: UInt32 { memory.load(fromByteOffset: Self.framesOffset, as: UInt32.self) }
    /// Pages of the database, as the newest committed frame says.
    package var pages: UInt32 { memory.load(fromByteOffset: Self.pagesOffset, as: UInt32.self) }
    package var salts: UInt64 { memory.loadUnaligned(fromByteOffset: Self.saltsOffset, as: UInt64.self) }
    /// Frames that have been moved into the database.
    package var moved: UInt32 { memory.load(fromByteOffset: Self.movedOffset, as: UInt32.self) }
    /// Frames that the last checkpoint meant to move: more than `moved` while it works, and when it has failed.
    package var attempted: UInt32 { memory.load(fromByteOffset: Self.attemptedOffset, as: UInt32.self) }
    /// Bytes of the committed frames, with their headers.
    package var bytes: Int64 { Int64(frames) * (pageBytes + 24) }
    /// Bytes of a page.
    package var pageBytes: Int64 {
        // 1 stands for 65,536.
        let number = memory.load(fromByteOffset: Self.pageBytesOffset, as: UInt16.self)
        return number == 1 ? 65_536 : Int64(number)
    }

    /// Salts and frames of one moment, although another connection may write.
    package var position: (salts: UInt64, frames: UInt32) {
        while true {
            let (salts, frames) = (salts, frames)
            if salts == self.salts { return (salts, frames) }
        }
    }

    /// True when this is the log with these salts, and no shorter, or the one after it.
    package func continues(_ salts: UInt64, _ frames: UInt32) -> Bool {
        let (present, count) = position
        if present == salts { return count >= frames }
        return count > 0 && Self.isNext(present, to: salts)
    }

    /// True when the log with these salts is the one that was begun after the other.
    package static func isNext(_ salts: UInt64, to former: UInt64) -> Bool {
        // Beginning anew adds 1 to the first salt, which stands there in network order.
        func number(_ salts: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: salts).byteSwapped }
        return number(salts) == number(former) &+ 1
    }

    /// Tells all connections that the whole log is in the database: nobody reads from it any more, and the next commit begins it anew.
    ///
    /// - Parameter pages: of the database, where it is not as long as the log says; nil: it is.
    package func setMoved(pages: UInt32? = nil) {
        // Without frames, SQLite looks at the file.
        if let pages, frames > 0 { setPages(pages) }
        let frames = frames
        memory.storeBytes(of: frames, toByteOffset: Self.attemptedOffset, as: UInt32.self)
        memory.storeBytes(of: frames, toByteOffset: Self.movedOffset, as: UInt32.self)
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
