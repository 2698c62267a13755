import CSQLite
import Glibc

/// An open temporary file, whose size is charged to the limit of `TemporaryFiles`.
private final class TemporaryFile {
    private let descriptor: CInt
    private let isMemory: Bool
    /// The file belongs to a client's statement. The store's own work is limited only by the disk.
    private let isBounded = QueryMemory.isCounting
    private var size: Int64 = 0
    /// The bytes that are reserved for the file.
    private var taken: Int64 = 0

    init(_ opened: (descriptor: CInt, isMemory: Bool)) { (descriptor, isMemory) = opened }

    deinit {
        close(descriptor)
        TemporaryFiles.give(Int(taken), isMemory: isMemory)
    }

    func write(_ bytes: UnsafeRawPointer, _ count: Int, at offset: Int64) -> Int32 {
        let end = offset + Int64(count)
        if isBounded, end > taken {
            let more = (end - taken + Int64(TemporaryFiles.step) - 1) / Int64(TemporaryFiles.step) * Int64(TemporaryFiles.step)
            guard TemporaryFiles.take(Int(more), for: descriptor, isMemory: isMemory) else { return SQLITE_FULL }
            taken += more
        }
        var written = 0
        while written < count {
            let result = pwrite(descriptor, bytes + written, count - written, off_t(offset) + off_t(written))
            if result >= 0 {
                written += result
            } else if errno == ENOSPC || errno == EDQUOT {
                TemporaryFiles.refuse(.disk)
                return SQLITE_FULL
            } else if errno != EINTR {
                return SQLITE_IOERR | 3 << 8
            }
        }
        size = max(size, end)
        return SQLITE_OK
    }

    /// Fills the part past the end of the file with zeros, as SQLite requires.
    func read(_ bytes: UnsafeMutableRawPointer, _ count: Int, at offset: Int64) -> Int32 {
        var filled = 0
        while filled < count {
            let result = pread(descriptor, bytes + filled, count - filled, off_t(offset) + off_t(filled))
            if result == 0 {
                memset(bytes + filled, 0, count - filled)
                return SQLITE_IOERR | 2 << 8
            }
            if result < 0, errno != EINTR { return SQLITE_IOERR | 1 << 8 }
            filled += max(0, result)
        }
        return SQLITE_OK
    }

    func truncate(to length: Int64) -> Int32 {
        guard ftruncate(descriptor, off_t(length)) == 0 else { return SQLITE_IOERR | 6 << 8 }
        size = length
        return SQLITE_OK
    }

    var length: Int64 { size }
}

/// A shim over the default VFS that opens unnamed files through `TemporaryFiles` and delegates everything else.
final class TemporaryFilesVFS: @unchecked Sendable {
    let name = "patina-temporary"
    /// Nil when SQLite has no VFS, which it then reports itself.
    static let standard = TemporaryFilesVFS()

    private init?() {
        SQLiteLibrary.prepare()
        guard let found = sqlite3_vfs_find(nil) else { return nil }
        let text = Array(name.utf8CString)
        let characters = UnsafeMutablePointer<CChar>.allocate(capacity: text.count)
        characters.initialize(from: text, count: text.count)
        // Never unregistered.
        let vfs = UnsafeMutablePointer<patina_vfs_front>.allocate(capacity: 1)
        vfs.initialize(to: patina_vfs_front(base: found.pointee, below: found))
        vfs.pointee.base.pNext = nil
        vfs.pointee.base.zName = UnsafePointer(characters)
        vfs.pointee.base.szOsFile = max(found.pointee.szOsFile, Int32(MemoryLayout<patina_vfs_file>.size))
        vfs.pointee.base.xOpen = openFile
        let code = sqlite3_vfs_register(UnsafeMutableRawPointer(vfs).assumingMemoryBound(to: sqlite3_vfs.self), 0)
        precondition(code == SQLITE_OK, "registering a VFS must succeed")
    }
}

private let openFile:
    @convention(c) (
        UnsafeMutablePointer<sqlite3_vfs>?, UnsafePointer<CChar>?, UnsafeMutablePointer<sqlite3_file>?, Int32, UnsafeMutablePointer<Int32>?
    ) -> Int32 = { vfs, name, file, flags, outFlags in
        guard let vfs, let file,
            let below = UnsafeMutableRawPointer(vfs).assumingMemoryBound(to: patina_vfs_front.self).pointee.below
        else { return SQLITE_CANTOPEN }
        guard name == nil else { return below.pointee.xOpen(below, name, file, flags, outFlags) }
        file.pointee.pMethods = nil
        guard let opened = TemporaryFiles.open() else { return SQLITE_CANTOPEN }
        let temporary = TemporaryFile(opened)
        file.withMemoryRebound(to: patina_vfs_file.self, capacity: 1) { $0.pointee.handle = Unmanaged.passRetained(temporary).toOpaque() }
        file.pointee.pMethods = temporaryMethods
        outFlags?.pointee = flags
        return SQLITE_OK
    }

private func temporary(_ file: UnsafeMutablePointer<sqlite3_file>?) -> TemporaryFile {
    let data = file?.withMemoryRebound(to: patina_vfs_file.self, capacity: 1) { $0.pointee.handle }
    guard let data else { preconditionFailure("an open file has its handle") }
    return Unmanaged<TemporaryFile>.fromOpaque(data).takeUnretainedValue()
}

/// The I/O methods of temporary files. They are created once, because SQLite keeps a pointer to them.
nonisolated(unsafe) private let temporaryMethods: UnsafePointer<sqlite3_io_methods> = {
    var methods = sqlite3_io_methods()
    // Neither mapped into memory nor shared.
    methods.iVersion = 1
    methods.xClose = { file in
        Unmanaged.passUnretained(temporary(file)).release()
        file?.pointee.pMethods = nil
        return SQLITE_OK
    }
    methods.xRead = { file, bytes, count, offset in
        guard let bytes else { return SQLITE_IOERR | 1 << 8 }
        return temporary(file).read(bytes, Int(count), at: offset)
    }
    methods.xWrite = { file, bytes, count, offset in
        guard let bytes else { return SQLITE_IOERR | 3 << 8 }
        return temporary(file).write(bytes, Int(count), at: offset)
    }
    methods.xTruncate = { file, length in temporary(file).truncate(to: length) }
    methods.xSync = { _, _ in SQLITE_OK }
    methods.xFileSize = { file, length in
        length?.pointee = temporary(file).length
        return SQLITE_OK
    }
    methods.xLock = { _, _ in SQLITE_OK }
    methods.xUnlock = { _, _ in SQLITE_OK }
    methods.xCheckReservedLock = { _, result in
        result?.pointee = 0
        return SQLITE_OK
    }
    methods.xFileControl = { _, _, _ in SQLITE_NOTFOUND }
    methods.xSectorSize = { _ in 4_096 }
    methods.xDeviceCharacteristics = { _ in 0 }
    let made = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
    made.initialize(to: methods)
    return UnsafePointer(made)
}()
