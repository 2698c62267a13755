import CSQLite

/// The writer's WAL file. It coalesces the writes of a commit into one system call, and can remove a commit that failed.
///
/// SQLite writes each frame in two calls, a 24-byte header and the page. For a one-row transaction, system calls are more than half of the
/// work. During a commit, writes are buffered until the commit frame (see `Sources/Store/storage-format.md`). So nothing that SQLite
/// considers committed is ever buffered, and a write error surfaces before the commit succeeds.
///
/// Pages that spill from the cache before the commit are written immediately, because the file is not notified of a rollback and another
/// process may write at that offset next.
final class WALWriter {
    /// The file of the VFS below.
    let file: UnsafeMutablePointer<sqlite3_file>
    private let buffer: UnsafeMutablePointer<UInt8>
    /// The file offset of the buffered bytes.
    private var start: Int64 = 0
    private var count = 0
    /// 0 while unknown.
    private var pageBytes: Int64 = 0
    /// The frame that is being written is the last of its transaction.
    private var isLastFrame = true
    /// Set by `Connection.commit`: the following frames are consecutive and end with the commit frame.
    var isCommitting = false
    /// The offset of the commit frame, unless writing it failed. Cleared by `Connection.commit`.
    var commitFrame: Int64?
    /// The commit frame's checksum, which covers all frames up to it.
    private var commitChecksum: UInt64 = 0
    /// The WAL header was written, which means that the WAL was reset.
    var wasReset = false
    /// The offset of the last read. SQLite reads a frame before it rewrites the frame's header.
    var lastRead: Int64 = -1
    /// The file was damaged externally. All further reads fail.
    var isLost = false
    /// During a checkpoint: the end of the WAL before it was synced.
    var durable: (index: WALIndex, end: (salts: UInt64, frames: UInt32))?

    /// The buffer size. SQLite's Unix VFS accepts writes of less than 128 KiB.
    private static let bufferBytes = 124 << 10
    private static let headerBytes: Int64 = 32
    private static let frameHeaderBytes = 24
    /// Within a frame's header.
    private static let checksumOffset = 16
    /// The most that one call truncates. Freeing hundreds of megabytes would stall the calling transaction.
    private static let cutBytes: Int64 = 16 << 20

    init(fileBytes: Int) {
        let memory = UnsafeMutableRawPointer.allocate(byteCount: fileBytes, alignment: 16)
        memory.initializeMemory(as: UInt8.self, repeating: 0, count: fileBytes)
        file = memory.bindMemory(to: sqlite3_file.self, capacity: 1)
        buffer = .allocate(capacity: Self.bufferBytes)
    }

    deinit {
        UnsafeMutableRawPointer(file).deallocate()
        buffer.deallocate()
    }

    /// The writer behind an open WAL file; nil when another VFS opened the file.
    static func behind(_ file: UnsafeMutablePointer<sqlite3_file>) -> WALWriter? {
        file.pointee.pMethods == walMethods ? writer(file) : nil
    }

    var methods: sqlite3_io_methods { file.pointee.pMethods.pointee }

    func write(_ bytes: UnsafeRawPointer, _ size: Int, at offset: Int64) -> Int32 {
        if count > 0, offset != start + Int64(count) || count + size > Self.bufferBytes {
            let code = flush()
            if code != SQLITE_OK { return code }
        }
        if offset == 0, size == Self.headerBytes {
            pageBytes = Self.pageBytes(ofHeader: bytes)
            wasReset = true
        }
        let isFrameHeader = size == Self.frameHeaderBytes && isFrameStart(offset)
        // A frame header is buffered until its page arrives. No page follows a rewritten header, which SQLite writes at the end of a
        // transaction that spilled pages.
        let isAlone = isFrameHeader && offset == lastRead
        lastRead = -1
        if isFrameHeader {
            isLastFrame = bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self) != 0
            // SQLite may repeat the commit frame to pad a sector, or rewrite it with its checksum.
            if isLastFrame, commitFrame == nil || commitFrame == offset {
                commitFrame = offset
                commitChecksum = bytes.loadUnaligned(fromByteOffset: Self.checksumOffset, as: UInt64.self)
            }
        }
        let isEnd = isAlone || !isFrameHeader && (isLastFrame || !isCommitting)
        if size > Self.bufferBytes || isEnd && count == 0 {
            return writeThrough(bytes, size, at: offset)
        }
        if count == 0 { start = offset }
        UnsafeMutableRawPointer(buffer + count).copyMemory(from: bytes, byteCount: size)
        count += size
        return isEnd ? flush() : SQLITE_OK
    }

    private func isFrameStart(_ offset: Int64) -> Bool {
        if pageBytes == 0 {
            // The WAL existed before this connection opened it.
            withUnsafeTemporaryAllocation(byteCount: Int(Self.headerBytes), alignment: 8) { header in
                guard let base = header.baseAddress else { return }
                if methods.xRead(file, base, Int32(Self.headerBytes), 0) == SQLITE_OK { pageBytes = Self.pageBytes(ofHeader: base) }
            }
        }
        // Nothing is buffered if the WAL's layout is unknown.
        guard pageBytes >= 512, offset >= Self.headerBytes else { return false }
        return (offset - Self.headerBytes) % frameBytes == 0
    }

    private static func pageBytes(ofHeader header: UnsafeRawPointer) -> Int64 {
        Int64(UInt32(bigEndian: header.loadUnaligned(fromByteOffset: 8, as: UInt32.self)))
    }

    /// Discards the buffer after a rollback.
    func forget() { count = 0 }

    /// Writes the buffer to the file. On failure the buffer is lost, and SQLite rolls the transaction back.
    func flush() -> Int32 {
        guard count > 0 else { return SQLITE_OK }
        let size = count
        count = 0
        return writeThrough(buffer, size, at: start)
    }

    @inline(__always)
    private func writeThrough(_ bytes: UnsafeRawPointer, _ size: Int, at offset: Int64) -> Int32 {
        let code = methods.xWrite(file, bytes, Int32(size), offset)
        if code != SQLITE_OK, let commitFrame, offset < commitFrame + frameBytes { self.commitFrame = nil }
        return code
    }

    private var frameBytes: Int64 { pageBytes + Int64(Self.frameHeaderBytes) }

    /// Durably removes a commit frame and everything after it. Returns false on failure, or if the frame is committed after all.
    func cut(at frame: Int64, committed: UInt32) -> Bool {
        if frame < Self.headerBytes + Int64(committed) * frameBytes {
            // Another process may have overwritten the frame with its own commit, in which case it is gone already.
            var checksum = commitChecksum
            let code = methods.xRead(file, &checksum, Int32(MemoryLayout<UInt64>.size), frame + Int64(Self.checksumOffset))
            guard code == SQLITE_OK, checksum != commitChecksum else { return false }
        } else {
            guard methods.xTruncate(file, frame) == SQLITE_OK else { return false }
        }
        return methods.xSync(file, SQLITE_SYNC_NORMAL) == SQLITE_OK
    }

    /// Truncates towards `size` by at most `cutBytes`. SQLite calls again at the next WAL reset, and ignores data after the last frame. A
    /// truncation to 0, which discards the WAL, is done in full.
    func truncate(to size: Int64) -> Int32 {
        var present: Int64 = 0
        guard size > 0, methods.xFileSize(file, &present) == SQLITE_OK else { return methods.xTruncate(file, size) }
        return methods.xTruncate(file, max(size, present - Self.cutBytes))
    }
}

/// The VFS shim of the writing connection. It opens WAL files through a `WALWriter` and delegates everything else.
///
/// It is registered while it is alive, and has to outlive every connection that uses it.
final class WALWriterVFS: @unchecked Sendable {
    let name: String
    private let vfs: UnsafeMutablePointer<patina_vfs_front>
    private let characters: UnsafeMutablePointer<CChar>

    /// The shim over `TemporaryFilesVFS`; nil if SQLite has no default VFS, which SQLite then reports itself.
    static let standard = WALWriterVFS(below: TemporaryFilesVFS.standard?.name)

    /// - Parameter below: the name of a VFS; nil for the default one.
    init?(below: String?) {
        SQLiteLibrary.prepare()
        guard let found = sqlite3_vfs_find(below) else { return nil }
        name = "patina-log-over-" + (found.pointee.zName.map { String(cString: $0) } ?? "")
        let text = Array(name.utf8CString)
        characters = .allocate(capacity: text.count)
        characters.initialize(from: text, count: text.count)
        vfs = .allocate(capacity: 1)
        vfs.initialize(to: patina_vfs_front(base: found.pointee, below: found))
        vfs.pointee.base.pNext = nil
        vfs.pointee.base.zName = UnsafePointer(characters)
        vfs.pointee.base.szOsFile = max(found.pointee.szOsFile, Int32(MemoryLayout<patina_vfs_file>.size))
        vfs.pointee.base.xOpen = openFile
        let code = sqlite3_vfs_register(base, 0)
        precondition(code == SQLITE_OK, "registering a VFS must succeed")
    }

    deinit {
        sqlite3_vfs_unregister(base)
        vfs.deallocate()
        characters.deallocate()
    }

    private var base: UnsafeMutablePointer<sqlite3_vfs> { UnsafeMutableRawPointer(vfs).assumingMemoryBound(to: sqlite3_vfs.self) }
}

/// The I/O methods of WAL files. They are created once, because SQLite keeps a pointer to them.
nonisolated(unsafe) private let walMethods: UnsafePointer<sqlite3_io_methods> = {
    let methods = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
    methods.initialize(to: makeWALMethods())
    return UnsafePointer(methods)
}()

private let openFile:
    @convention(c) (
        UnsafeMutablePointer<sqlite3_vfs>?, UnsafePointer<CChar>?, UnsafeMutablePointer<sqlite3_file>?, Int32, UnsafeMutablePointer<Int32>?
    ) -> Int32 = { vfs, name, file, flags, outFlags in
        guard let vfs, let file,
            let below = UnsafeMutableRawPointer(vfs).assumingMemoryBound(to: patina_vfs_front.self).pointee.below
        else { return SQLITE_CANTOPEN }
        guard flags & SQLITE_OPEN_WAL != 0 else { return below.pointee.xOpen(below, name, file, flags, outFlags) }
        let writer = WALWriter(fileBytes: Int(below.pointee.szOsFile))
        file.pointee.pMethods = nil
        let code = below.pointee.xOpen(below, name, writer.file, flags, outFlags)
        guard code == SQLITE_OK else {
            if writer.file.pointee.pMethods != nil { _ = writer.methods.xClose(writer.file) }
            return code
        }
        file.withMemoryRebound(to: patina_vfs_file.self, capacity: 1) { $0.pointee.handle = Unmanaged.passRetained(writer).toOpaque() }
        file.pointee.pMethods = walMethods
        return SQLITE_OK
    }

private func writer(_ file: UnsafeMutablePointer<sqlite3_file>?) -> WALWriter { uncountedWriter(file).takeUnretainedValue() }

private func uncountedWriter(_ file: UnsafeMutablePointer<sqlite3_file>?) -> Unmanaged<WALWriter> {
    let data = file?.withMemoryRebound(to: patina_vfs_file.self, capacity: 1) { $0.pointee.handle }
    guard let data else { preconditionFailure("an open log has its writer") }
    return .fromOpaque(data)
}

/// Flushes the buffer and then calls `body` with the underlying file.
private func flushed(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ body: (WALWriter, UnsafeMutablePointer<sqlite3_file>) -> Int32
) -> Int32 {
    let writer = writer(file)
    let code = writer.flush()
    return code == SQLITE_OK ? body(writer, writer.file) : code
}

private func makeWALMethods() -> sqlite3_io_methods {
    var methods = sqlite3_io_methods()
    // A WAL file needs neither memory mapping nor shared memory.
    methods.iVersion = 1
    methods.xClose = { file in
        let writer = writer(file)
        let flushed = writer.flush()
        let closed = writer.methods.xClose(writer.file)
        Unmanaged.passUnretained(writer).release()
        file?.pointee.pMethods = nil
        return flushed == SQLITE_OK ? closed : flushed
    }
    methods.xWrite = { file, bytes, size, offset in
        guard let bytes else { return SQLITE_IOERR | 3 << 8 }
        // This runs twice per page, so it avoids reference counting.
        return uncountedWriter(file)._withUnsafeGuaranteedRef { $0.write(bytes, Int(size), at: offset) }
    }
    methods.xRead = { file, bytes, size, offset in
        flushed(file) { log, below in
            if log.isLost { return SQLITE_IOERR | 1 << 8 }
            log.lastRead = offset
            return log.methods.xRead(below, bytes, size, offset)
        }
    }
    methods.xTruncate = { file, size in flushed(file) { log, _ in log.truncate(to: size) } }
    methods.xSync = { file, flags in
        flushed(file) { log, below in
            if let durable = log.durable, durable.index.position == durable.end { return SQLITE_OK }
            return log.methods.xSync(below, flags)
        }
    }
    methods.xFileSize = { file, size in flushed(file) { $0.methods.xFileSize($1, size) } }
    methods.xLock = { file, level in flushed(file) { $0.methods.xLock($1, level) } }
    methods.xUnlock = { file, level in flushed(file) { $0.methods.xUnlock($1, level) } }
    methods.xCheckReservedLock = { file, result in flushed(file) { $0.methods.xCheckReservedLock($1, result) } }
    methods.xFileControl = { file, operation, argument in
        // This is called after a failure, when SQLite may have rolled back and released its lock, so it must not flush.
        if operation == SQLITE_FCNTL_LAST_ERRNO {
            let log = writer(file)
            return log.methods.xFileControl(log.file, operation, argument)
        }
        return flushed(file) { $0.methods.xFileControl($1, operation, argument) }
    }
    methods.xSectorSize = { file in
        let writer = writer(file)
        return writer.methods.xSectorSize(writer.file)
    }
    methods.xDeviceCharacteristics = { file in
        let writer = writer(file)
        return writer.methods.xDeviceCharacteristics(writer.file)
    }
    return methods
}
