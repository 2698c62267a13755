import CSQLite
import PatinaCore

/// Copy-on-write pages for an in-memory database that starts as a template and has one store at a time. Only written pages use memory.
/// SQLite would copy the whole template, and reserve twice its size.
///
/// The `Sendable` conformance is unchecked: the pages belong to that store's thread.
package final class SharedPages: @unchecked Sendable {
    private let template: StoreTemplate
    /// Nil means that the template's page applies.
    @exclusivity(unchecked) private var pages: [UnsafeMutableRawPointer?]
    /// The size of the database, and how much of it may still come from the template.
    @exclusivity(unchecked) private var bytes: Int
    @exclusivity(unchecked) private var templateBytes: Int
    private var hasActor = false
    /// SQLite's own memory VFS now holds the content.
    private var isHandedOver = false

    private static let pageBytes = 1_024
    /// SQLite's size limit for an in-memory database.
    private static let byteLimit = 1 << 30
    /// SQLITE_IOERR_SHORT_READ, a macro that Swift does not see.
    private static let shortRead = SQLITE_IOERR | 2 << 8

    init(_ template: StoreTemplate) {
        self.template = template
        (bytes, templateBytes) = (template.opened.bytes.count, template.opened.bytes.count)
        pages = Array(repeating: nil, count: Self.pages(for: bytes))
    }

    deinit { truncate(to: 0) }

    /// The number of pages that use memory.
    var ownPages: Int { pages.count { $0 != nil } }

    /// Attaches the pages to a connection that has not read its in-memory database yet.
    ///
    /// - Returns: true the first time. The database then belongs to `actor`, with generation 1.
    func attach(to connection: Connection, as actor: ActorID) -> Bool {
        guard !isHandedOver, let file = connection.databaseFile else { return false }
        FileShim(before: file, self) { methods in
            methods.xClose = { FileShim<SharedPages>.close($0) }
            methods.xRead = { file, target, count, offset in
                FileShim<SharedPages>(of: file).state.read(
                    UnsafeMutableRawBufferPointer(start: target, count: Int(count)), at: Int(offset))
            }
            methods.xWrite = { file, source, count, offset in
                FileShim<SharedPages>(of: file).state.write(UnsafeRawBufferPointer(start: source, count: Int(count)), at: Int(offset))
            }
            methods.xTruncate = { file, size in
                FileShim<SharedPages>(of: file).state.truncate(to: Int(size))
                return SQLITE_OK
            }
            methods.xFileSize = { file, size in
                size?.pointee = Int64(FileShim<SharedPages>(of: file).state.bytes)
                return SQLITE_OK
            }
        }
        guard !hasActor else { return false }
        hasActor = true
        actor.bytes.withUnsafeBytes { name in
            for place in template.opened.actorPlaces { _ = write(name, at: place) }
        }
        return true
    }

    /// Copies the content into SQLite's memory VFS, where other connections can open it. It must be called between transactions.
    func handOver(_ connection: Connection) throws(StoreError) {
        guard !isHandedOver, let file = connection.databaseFile else { return }
        let front = FileShim<SharedPages>(of: file)
        var all = [UInt8](repeating: 0, count: bytes)
        let code = all.withUnsafeMutableBytes { all in
            _ = read(all, at: 0)
            return front.below.pointee.xWrite(file, all.baseAddress, Int32(all.count), 0)
        }
        guard code == SQLITE_OK else {
            throw .sqlite(code: code, message: "\(connection.name): out of memory while sharing the database", sql: nil)
        }
        front.remove(from: file)
        isHandedOver = true
        truncate(to: 0)
    }

    // MARK: VFS methods

    private static func pages(for bytes: Int) -> Int { (bytes + pageBytes - 1) / pageBytes }

    /// Bytes beyond the end read as zeros, as SQLite requires.
    private func read(_ target: UnsafeMutableRawBufferPointer, at offset: Int) -> Int32 {
        guard let base = target.baseAddress else { return SQLITE_OK }
        var done = 0
        while done < target.count {
            let (number, start) = (offset + done).quotientAndRemainder(dividingBy: Self.pageBytes)
            let count = min(target.count - done, Self.pageBytes - start)
            if number < pages.count, let page = pages[number] {
                (base + done).copyMemory(from: page + start, byteCount: count)
            } else {
                readTemplate(base + done, count: count, at: offset + done)
            }
            done += count
        }
        return offset + target.count > bytes ? Self.shortRead : SQLITE_OK
    }

    /// The range must lie within one page.
    private func readTemplate(_ target: UnsafeMutableRawPointer, count: Int, at offset: Int) {
        guard offset < templateBytes else {
            target.initializeMemory(as: UInt8.self, repeating: 0, count: count)
            return
        }
        template.opened.bytes.withUnsafeBytes {
            UnsafeMutableRawBufferPointer(start: target, count: count).copyMemory(from: .init(rebasing: $0[offset..<offset + count]))
        }
    }

    private func write(_ source: UnsafeRawBufferPointer, at offset: Int) -> Int32 {
        guard let base = source.baseAddress else { return SQLITE_OK }
        guard offset + source.count <= Self.byteLimit else { return SQLITE_FULL }
        bytes = max(bytes, offset + source.count)
        while pages.count < Self.pages(for: bytes) { pages.append(nil) }
        var done = 0
        while done < source.count {
            let (number, start) = (offset + done).quotientAndRemainder(dividingBy: Self.pageBytes)
            let count = min(source.count - done, Self.pageBytes - start)
            let page = pages[number] ?? .allocate(byteCount: Self.pageBytes, alignment: 8)
            if pages[number] == nil {
                if count < Self.pageBytes { readTemplate(page, count: Self.pageBytes, at: number * Self.pageBytes) }
                pages[number] = page
            }
            (page + start).copyMemory(from: base + done, byteCount: count)
            done += count
        }
        return SQLITE_OK
    }

    /// SQLite truncates only at page boundaries.
    private func truncate(to size: Int) {
        (bytes, templateBytes) = (min(bytes, size), min(templateBytes, size))
        while pages.count > Self.pages(for: bytes) { pages.removeLast()?.deallocate() }
    }
}
