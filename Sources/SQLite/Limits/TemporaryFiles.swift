import CSQLite
import Glibc
import PatinaCore
import Synchronization

/// Places and limits the unnamed files to which SQLite spills sorts, DISTINCT and a query's temporary tables.
///
/// SQLite limits neither their size nor their number, and fails if it finds no directory. Here they share one size limit and never use more
/// of a disk than they leave free. If the usual directories are unwritable or in memory, the files go next to the database. Files that end
/// up in memory anyway are charged to `QueryMemory`.
public enum TemporaryFiles {
    private static let limit = Atomic<Int>(4 << 30)
    private static let used = Atomic<Int>(0)
    /// The directory of the database, used if there is no better one.
    private static let lastResort = Mutex<String?>(nil)

    /// Sets the limit on the total size of all files in the process.
    public static func bound(to bytes: Int) { limit.store(bytes, ordering: .relaxed) }

    /// The bytes that are currently reserved.
    public static var bytes: Int { used.load(ordering: .relaxed) }

    /// Space is reserved, and free disk space checked, in steps of this size.
    static let step = 1 << 20

    /// Records the directory of a database that has been opened.
    static func note(database path: String) {
        guard let slash = path.lastIndex(of: "/") else { return lastResort.withLock { $0 = "." } }
        let directory = slash == path.startIndex ? "/" : String(path[..<slash])
        lastResort.withLock { $0 = directory }
    }

    // MARK: Directories

    /// The directories that SQLite tries, and then that of the database.
    private static var directories: [String] {
        let given = ["SQLITE_TMPDIR", "TMPDIR"].compactMap { (name: String) in getenv(name).map { String(cString: $0) } }
        return given + ["/var/tmp", "/usr/tmp", "/tmp"] + [lastResort.withLock { $0 }].compactMap(\.self)
    }

    /// Creates and unlinks a file, preferably on a disk.
    static func open() -> (descriptor: CInt, isMemory: Bool)? {
        var memory: CInt?
        var reason = ENOENT
        for directory in directories {
            let descriptor = open(in: directory)
            guard descriptor >= 0 else {
                // Running out of descriptors is the most informative reason, so it is kept.
                if reason != EMFILE, reason != ENFILE { reason = errno }
                continue
            }
            guard patina_is_in_memory(descriptor) != 0 else {
                if let memory { close(memory) }
                return (descriptor, false)
            }
            if memory == nil { memory = descriptor } else { close(descriptor) }
        }
        if let memory { return (memory, true) }
        refuse(reason == EMFILE || reason == ENFILE ? .descriptors : .directories)
        return nil
    }

    package static func open(in directory: String) -> CInt {
        var name: UInt64 = 0
        guard getentropy(&name, 8) == 0 else { return -1 }
        let path = "\(directory)/patina-\(String(name, radix: 16))"
        let descriptor = Glibc.open(path, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0o600)
        if descriptor >= 0 { unlink(path) }
        return descriptor
    }

    // MARK: Space

    static func take(_ count: Int, for descriptor: CInt, isMemory: Bool) -> Bool {
        let all = used.add(count, ordering: .relaxed).newValue
        var reason: Refusal?
        if all > limit.load(ordering: .relaxed) {
            reason = .bound
        } else if isMemory {
            if !QueryMemory.chargeExternal(count) { reason = .memory }
        } else {
            var status = statvfs()
            if fstatvfs(descriptor, &status) == 0, UInt64(all) > UInt64(status.f_bavail) * UInt64(status.f_frsize) { reason = .disk }
        }
        guard let reason else { return true }
        used.subtract(count, ordering: .relaxed)
        refuse(reason)
        return false
    }

    static func give(_ count: Int, isMemory: Bool) {
        used.subtract(count, ordering: .relaxed)
        if isMemory { QueryMemory.releaseExternal(count) }
    }

    // MARK: Reasons

    /// Why a temporary file could not be created or extended. SQLite's own messages would suggest a damaged database.
    enum Refusal: Int {
        case directories = 1
        case descriptors, bound, disk, memory

        var message: String {
            let needs = "the statement needs temporary files for a large sort, "
            switch self {
            case .directories:
                return needs + "but no directory for temporary files is writable: set TMPDIR to a directory on a disk, or select fewer rows"
            case .descriptors:
                return needs + "but too many files are open: try again later, or raise the limit (ulimit -n, LimitNOFILE)"
            case .bound:
                return needs + "but the temporary files of all statements have reached their limit (perf.temporary_mb): select fewer rows, "
                    + "add an index for the sort order, or try again later"
            case .disk:
                return needs + "but the disk has too little free space: temporary files use at most half of it. Select fewer rows, or set "
                    + "TMPDIR to a larger disk"
            case .memory:
                return needs + "but the only temporary directory is in memory, and the memory budget (perf.memory_mb) is exhausted: set "
                    + "TMPDIR to a directory on a disk, or select fewer rows"
            }
        }
    }

    private static let thread: pthread_key_t = makeThreadKey { pthread_key_create($0, nil) }

    static func refuse(_ refusal: Refusal) { pthread_setspecific(thread, UnsafeRawPointer(bitPattern: refusal.rawValue)) }

    /// Returns and clears the reason why a temporary file has just failed on this thread.
    static func takeRefusal() -> Refusal? {
        guard let refusal = Refusal(rawValue: Int(bitPattern: pthread_getspecific(thread))) else { return nil }
        pthread_setspecific(thread, nil)
        return refusal
    }
}
