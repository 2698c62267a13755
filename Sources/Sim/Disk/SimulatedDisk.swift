import CSQLite
import PatinaCore
import PatinaStore

/// An in-memory disk with its own SQLite VFS. It tracks which data was synced, so that a power loss can discard the rest.
///
/// A store opens its files through `vfsName`. The disk outlives the processes that use it: `endProcess` simulates SIGKILL, and `losePower`
/// a power failure. After either, all operations on previously opened files fail. It is not thread-safe.
public final class SimulatedDisk {
    /// The name of the VFS, unique in this process.
    public let vfsName: String
    /// The active faults.
    public var faults = Faults()
    /// Syncs since `takeSyncs` was last called.
    private var syncs = 0
    /// The successful syncs of WAL files.
    package private(set) var logSyncs = 0
    /// Every operation is appended here while it is not nil.
    package var recording: [DiskOperation]?
    /// If set, the power fails after this many more writes, and the last of them is torn.
    public var writesUntilPowerLoss: Int?

    /// The errors that a running process can encounter.
    public struct Faults: Hashable, Sendable {
        /// The fractions of operations that fail with EIO, in parts per million.
        public var readErrors: UInt32 = 0
        public var writeErrors: UInt32 = 0
        public var syncErrors: UInt32 = 0
        /// The total size beyond which writes fail with ENOSPC; nil means unlimited.
        public var capacity: Int?

        public init() {}
    }

    package var files: NamedFiles<DiskFile> = [:]
    private(set) var content = DiskContent()
    /// Identifies the current process. Files opened by an earlier one fail.
    package private(set) var process = 0
    /// True after the power has failed during a write. All operations fail until `losePower` is called.
    package private(set) var isDead = false
    private var random: Random
    /// Seeds SQLite's own random numbers.
    var entropy: Random
    /// Nanoseconds since 1970.
    package let wallClock: () -> Int64
    private var registration: DiskRegistration?

    /// - Parameter wallClock: what SQL's `datetime('now')` sees, in nanoseconds since 1970.
    public init(random: Random, wallClock: @escaping () -> Int64) {
        self.random = random.fork("faults")
        entropy = random.fork("entropy")
        self.wallClock = wallClock
        vfsName = StoreLocation.uniqueName("patina-disk")
        registration = DiskRegistration(name: vfsName, disk: self)
    }

    /// Switches I/O errors and power losses to a new random stream.
    package func reseed(_ random: Random) { self.random = random.fork("faults") }

    /// The location of a database on this disk.
    public func location(_ path: String) -> StoreLocation { .virtual(vfs: vfsName, path: path) }

    // MARK: What happens to it

    /// Ends the process. Its writes, synced or not, remain in the operating system's cache.
    public func endProcess() {
        process += 1
        for (_, file) in files { file.forgetProcess() }
    }

    /// Simulates a power cycle. `loss` determines how much unsynced data is lost; nil chooses at random.
    public func losePower(_ loss: StoredLoss? = nil) {
        let drawn = loss?.loss ?? .draw(using: &random)
        replaceAll(with: content.after(drawn, using: &random))
        isDead = false
        writesUntilPowerLoss = nil
    }

    /// How much of the unsynced data a power loss discards.
    public enum StoredLoss: Hashable, Sendable {
        case everything
        case nothing

        package var loss: StoredFile.Loss {
            switch self {
            case .everything: .everything
            case .nothing: .nothing
            }
        }
    }

    /// Deletes all files, as if the disk were replaced.
    public func wipe() { replaceAll(with: [:]) }

    /// The current contents of all files.
    public func copy() -> NamedFiles<[UInt8]> { files.mapValues(\.content) }

    /// Overwrites the given files and leaves the others unchanged.
    ///
    /// - Parameter contents: the new contents; nil deletes a file.
    public func replace(_ contents: NamedFiles<[UInt8]?>) {
        var all = copy()
        for (path, bytes) in contents { all[path] = bytes }
        replaceAll(with: all)
    }

    /// Flips one random bit of a file, both on the medium and in the cache. Returns false if the file is missing or empty.
    public func flipBit(in path: String) -> Bool {
        guard let file = files[path], !file.content.isEmpty else { return false }
        let byte = random.below(file.content.count)
        let bit = random.below(8)
        file.content[byte] ^= 1 << UInt8(bit)
        content.flip(bit: bit, of: byte, in: path)
        return true
    }

    /// Returns the number of syncs since the last call.
    public func takeSyncs() -> Int {
        defer { syncs = 0 }
        return syncs
    }

    /// Replaces all files with durable contents.
    func replaceAll(with contents: NamedFiles<[UInt8]>) {
        process += 1
        files = contents.mapValues { DiskFile($0) }
        content = DiskContent(contents)
    }

    // MARK: What the VFS does

    func create(_ path: String) -> DiskFile {
        let file = DiskFile([])
        files[path] = file
        note(.create(path))
        return file
    }

    package func remove(_ path: String, durable: Bool) {
        files[path] = nil
        note(.remove(path, durable: durable))
    }

    package func read(_ file: DiskFile, into buffer: UnsafeMutableRawBufferPointer, at offset: Int) -> Int32 {
        if fails(faults.readErrors) { return SQLITE_IOERR | 1 << 8 }
        let available = max(0, min(buffer.count, file.content.count - offset))
        if available > 0 {
            file.content.withUnsafeBytes { buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[offset..<(offset + available)])) }
        }
        guard available < buffer.count else { return SQLITE_OK }
        UnsafeMutableRawBufferPointer(rebasing: buffer[available...]).initializeMemory(as: UInt8.self, repeating: 0)
        return SQLITE_IOERR | 2 << 8
    }

    package func write(_ bytes: UnsafeRawBufferPointer, to file: DiskFile, _ path: String, at offset: Int) -> Int32 {
        if fails(faults.writeErrors) { return SQLITE_IOERR | 3 << 8 }
        let growth = max(0, offset + bytes.count - file.content.count)
        if growth > 0, let capacity = faults.capacity, usedBytes + growth > capacity { return SQLITE_FULL }
        var written = Array(bytes)
        if let left = writesUntilPowerLoss {
            writesUntilPowerLoss = left - 1
            if left <= 1 {
                // A whole number of the write's sectors reaches the disk.
                isDead = true
                let sectors = random.below(1 + written.count / StoredFile.sectorBytes)
                written.removeSubrange(min(written.count, sectors * StoredFile.sectorBytes)...)
            }
        }
        StoredFile.apply(.bytes(written, at: offset), to: &file.content)
        note(.write(path, written, at: offset))
        return isDead ? SQLITE_IOERR | 3 << 8 : SQLITE_OK
    }

    func truncate(_ file: DiskFile, _ path: String, to size: Int) -> Int32 {
        StoredFile.apply(.truncation(size), to: &file.content)
        note(.truncate(path, size))
        return SQLITE_OK
    }

    package func sync(_ path: String) -> Int32 {
        syncs += 1
        if fails(faults.syncErrors) { return SQLITE_IOERR | 4 << 8 }
        note(.sync(path))
        if path.hasSuffix("-wal") { logSyncs += 1 }
        return SQLITE_OK
    }

    private func note(_ operation: DiskOperation) {
        content.apply(operation)
        recording?.append(operation)
    }

    private func fails(_ share: UInt32) -> Bool { share > 0 && random.chance(partsPerMillion: share) }

    private var usedBytes: Int { files.reduce(0) { $0 + $1.content.content.count } }
}

/// A file on a simulated disk as processes see it, including unsynced writes.
package final class DiskFile {
    var content: [UInt8]
    private(set) var locks = DiskLocks()
    package private(set) var memory = DiskSharedMemory()

    package init(_ content: [UInt8]) { self.content = content }

    /// Resets the locks and shared memory. Handles of the ended process keep the old ones.
    func forgetProcess() {
        locks = DiskLocks()
        memory = DiskSharedMemory()
    }

    func forgetMemory() { memory = DiskSharedMemory() }
}
