import CSQLite

/// The database's file while a checkpoint runs: pages that are neighbours reach the system in one write.
///
/// SQLite moves pages in ascending order, and may count them as moved right after its last write, without another call whose failure it
/// would heed. So pages are held back only while a later one is certain to come. That is known where the checkpoint moves all of a log to
/// which nothing was added since before it began; any other one is left alone.
private struct JoinedMoves {
    private let index: LogIndex
    /// Before SQLite has looked at it.
    private let log: (position: (salts: UInt64, frames: UInt32), pages: UInt32)
    private let buffer: UnsafeMutableRawPointer
    /// Where the last page of the checkpoint goes; 0 when that is not known, and nil before the first.
    private var last: Int64?
    /// Where in the file the buffer's content belongs.
    private var start: Int64 = 0
    private(set) var count = 0

    /// SQLite's own VFS takes less than 128 KiB at once.
    static let bufferBytes = 64 << 10

    init(_ index: LogIndex, buffer: UnsafeMutableRawPointer) {
        (self.index, log, self.buffer) = (index, (index.position, index.pages), buffer)
    }

    /// - Parameter handDown: writes to the file below.
    mutating func write(
        _ page: UnsafeRawPointer, _ size: Int, at offset: Int64, handDown: (UnsafeRawPointer, Int, Int64) -> Int32
    ) -> Int32 {
        let last = self.last ?? findLast()
        self.last = last
        if count > 0, offset != start + Int64(count) || count + size > Self.bufferBytes || offset >= last {
            let code = handDown(buffer, exchange(&count, with: 0), start)
            if code != SQLITE_OK { return code }
        }
        guard offset < last, size < Self.bufferBytes else { return handDown(page, size, offset) }
        if count == 0 { start = offset }
        (buffer + count).copyMemory(from: page, byteCount: size)
        count += size
        return SQLITE_OK
    }

    private func findLast() -> Int64 {
        let (moved, frames) = (index.moved, log.position.frames)
        guard index.position == log.position, index.pages == log.pages, index.attempted == frames, moved < frames else { return 0 }
        var last: UInt32 = 1
        // Pages behind the end of a database that has shrunk are not moved.
        index.forEachPage(in: moved..<frames) { _, page in if page <= log.pages { last = max(last, page) } }
        return Int64(last - 1) * index.pageBytes
    }
}

extension Connection {
    /// Runs a passive checkpoint with fewer system calls, and returns its code.
    func joiningMoves(_ checkpoint: () -> Int32) -> Int32 {
        guard isOfSystemFile, let file = databaseFile, let index = LogIndex(self) else { return checkpoint() }
        let buffer = UnsafeMutableRawPointer.allocate(byteCount: JoinedMoves.bufferBytes, alignment: 64)
        defer { buffer.deallocate() }
        let front = FileFront(before: file, JoinedMoves(index, buffer: buffer)) { methods in
            methods.xShmLock = { file, number, count, action in
                FileFront<JoinedMoves>(of: file).steppingAside(file) { $0.pointee.xShmLock(file, number, count, action) }
            }
            methods.xWrite = { file, page, size, offset in
                guard let page else { return SQLITE_IOERR }
                let front = FileFront<JoinedMoves>(of: file)
                return front.steppingAside(file) { below in
                    front.state.write(page, Int(size), at: offset) { below.pointee.xWrite(file, $0, Int32($1), $2) }
                }
            }
        }
        defer { front.remove(from: file) }
        let code = checkpoint()
        // Should a later SQLite move otherwise, the log still has those pages, and the next start finds them.
        precondition(code != SQLITE_OK || front.state.count == 0, "a checkpoint that has succeeded has written its last page")
        return code
    }
}
