import Synchronization

/// Where a database lives.
public enum StoreLocation: Hashable, Sendable {
    /// A file, created when missing. The directory must exist.
    case file(String)
    /// A file that nobody writes and that has no log: read without locks, and without leaving anything beside it. For readers only.
    case immutable(String)
    /// A file behind a SQLite VFS that was registered under a name: how the simulator gives a store a disk of its own.
    case virtual(vfs: String, path: String)
    /// Memory, shared by name within the process. The content lives as long as a connection to it does; see `MemoryAnchor`.
    case memory(name: String)

    /// What SQLite calls a database in memory. Names that begin with a slash are shared within the process.
    package static func sharedMemoryName(_ name: String) -> String { "/" + name }

    private static let names = Atomic<Int>(0)

    /// A name of its own for what is shared by name within the process: databases in memory, file systems of SQLite. No later call gives it
    /// again, so that one that is let go of late is never taken for a new one. It must play no part in what happens.
    package static func uniqueName(_ purpose: String) -> String { "\(purpose)-\(names.add(1, ordering: .relaxed).newValue)" }
}
