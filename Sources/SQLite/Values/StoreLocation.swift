import Synchronization

/// The location of a database: a file, a file behind a custom VFS, or memory.
public enum StoreLocation: Hashable, Sendable {
    /// A file, created when missing. The directory must exist.
    case file(String)
    /// A file that never changes and has no WAL. It is read without locks and without creating auxiliary files. For readers only.
    case immutable(String)
    /// A file in a registered SQLite VFS. The simulator uses this to give a store a simulated disk.
    case virtual(vfs: String, path: String)
    /// Memory, shared by name within the process. The content lives as long as a connection to it does; see `MemoryAnchor`.
    case memory(name: String)

    /// The SQLite name of an in-memory database. Names that begin with a slash are shared within the process.
    package static func sharedMemoryName(_ name: String) -> String { "/" + name }

    private static let names = Atomic<Int>(0)

    /// Returns a new name for an in-memory database or a VFS. Names are never reused, so an object that is released late cannot be mistaken
    /// for a new one. The name must not influence behaviour.
    package static func uniqueName(_ purpose: String) -> String { "\(purpose)-\(names.add(1, ordering: .relaxed).newValue)" }
}
