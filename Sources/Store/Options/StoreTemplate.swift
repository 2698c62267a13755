import CSQLite
import PatinaCore

/// An empty database with a schema, from which simulations create thousands of in-memory databases. Opening a copy neither parses schema
/// files nor examines tables.
///
/// A copy equals what `Store.init` and `applySchema` would create, except that it has smaller pages and no guard triggers.
public final class StoreTemplate: Sendable {
    /// The serialised database.
    let image: [UInt8]
    /// The initial content of `SharedPages`: generation 1, with the offsets at which to insert the actor. It lacks the view
    /// `__patina_unapplied`, which is a fifth of the schema that SQLite parses for each copy.
    let opened: (bytes: [UInt8], actorPlaces: [Int])
    /// The tables, in ascending order of name.
    let tables: [TableDescription]
    let keyings: [Int64: Keying]
    /// SQLite's own counter of schema changes in the image.
    let schemaVersion: Int64

    init(
        image: [UInt8], opened: (bytes: [UInt8], actorPlaces: [Int]), tables: [TableDescription], keyings: [Int64: Keying],
        schemaVersion: Int64
    ) {
        self.image = image
        self.opened = opened
        self.tables = tables
        self.keyings = keyings
        self.schemaVersion = schemaVersion
    }

    /// The replicated tables, in ascending order.
    public var tableNames: [String] { tables.map(\.name) }

    /// Assigns an untouched copy to an actor, with generation 1. Returns false when it was opened before.
    static func begin(_ connection: Connection, as actor: ActorID) throws(StoreError) -> Bool {
        try connection.statement(.begin).run()
        do throws(StoreError) {
            let isUntouched = try Bookkeeping.readMeta(connection, "generation") == 0
            if isUntouched {
                let name = try connection.prepareUncached("UPDATE __patina_sites SET actor = ?1")
                try name.bind(1, blob: actor.bytes)
                try name.run()
                try Bookkeeping.writeMeta(connection, "generation", 1)
            }
            try connection.statement(.commit).run()
            return isUntouched
        } catch {
            connection.rollBack()
            throw error
        }
    }
}

/// Keeps an in-memory database alive while no store has it open. In the simulator, it is the disk that survives a crash.
public final class MemoryAnchor {
    /// An open handle of the memory file; nil after `close`.
    private var file: UnsafeMutablePointer<sqlite3_file>?
    /// For `StoreOptions.pages`; nil when SQLite holds the content from the start.
    package private(set) var pages: SharedPages?

    /// SQLite reads this much as soon as it opens a database, to learn the page size.
    private static let headerBytes = 100

    /// Holds the database of that name, which may still be empty.
    /// - Parameter template: the initial content of an empty database.
    public convenience init(name: String, template: StoreTemplate? = nil) throws(StoreError) {
        try self.init(name: name, content: template?.image[...])
    }

    /// Holds a new database that shares its pages with the template. Each store that opens it needs `pages`, and no other connection can
    /// open it before `Store.makeReader`.
    package convenience init(name: String, sharing template: StoreTemplate) throws(StoreError) {
        try self.init(name: name, content: template.opened.bytes.prefix(Self.headerBytes))
        pages = SharedPages(template)
    }

    package init(name: String, content: ArraySlice<UInt8>?) throws(StoreError) {
        SQLiteLibrary.prepare()
        guard let memory = sqlite3_vfs_find("memdb"), let open = memory.pointee.xOpen else {
            throw .sqlite(code: SQLITE_ERROR, message: "this SQLite is built without in-memory databases", sql: nil)
        }
        let raw = UnsafeMutableRawPointer.allocate(byteCount: Int(memory.pointee.szOsFile), alignment: 16)
        let file = raw.bindMemory(to: sqlite3_file.self, capacity: 1)
        let flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_MAIN_DB
        let code = StoreLocation.sharedMemoryName(name).withCString { open(memory, $0, file, flags, nil) }
        guard code == SQLITE_OK else {
            raw.deallocate()
            throw .sqlite(code: code, message: "cannot open the in-memory database \(name)", sql: nil)
        }
        self.file = file
        guard let content else { return }
        var size: Int64 = 0
        var filled = file.pointee.pMethods.pointee.xFileSize(file, &size)
        if filled == SQLITE_OK, size == 0 {
            filled = content.withUnsafeBytes { file.pointee.pMethods.pointee.xWrite(file, $0.baseAddress, Int32($0.count), 0) }
        }
        guard filled == SQLITE_OK else {
            close()
            throw .sqlite(code: filled, message: "the template of database \(name) cannot be copied", sql: nil)
        }
    }

    deinit { close() }

    /// A copy of the database.
    package var content: [UInt8] {
        var size: Int64 = 0
        guard let file, file.pointee.pMethods.pointee.xFileSize(file, &size) == SQLITE_OK, size > 0 else { return [] }
        var bytes = [UInt8](repeating: 0, count: Int(size))
        return file.pointee.pMethods.pointee.xRead(file, &bytes, Int32(size), 0) == SQLITE_OK ? bytes : []
    }

    /// Releases the content, unless a store has it open.
    public func close() {
        guard let file else { return }
        self.file = nil
        pages = nil
        _ = file.pointee.pMethods.pointee.xClose(file)
        UnsafeMutableRawPointer(file).deallocate()
    }
}
