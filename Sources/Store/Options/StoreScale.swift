/// The sizes that differ between the one store of an agent and the thousands of a simulation.
struct StoreScale {
    let pageBytes: Int
    /// Bounds of the page caches.
    let writerCacheKiB: Int
    let readerCacheKiB: Int
    /// The memory for the visible schemas of one connection. It follows the page cache, which follows the memory of the host.
    var visibleSchemaBytes: Int { (2 << 10) * max(2 << 10, min(readerCacheKiB, 16 << 10)) }
    /// Statements of clients that a connection keeps compiled.
    let writerStatements: Int
    let readerStatements: Int
    /// How long a reader waits for a lock. In a simulation nobody could give it up meanwhile.
    let busyMilliseconds: CInt
    /// Pages in the log after which a commit moves them, where no `Checkpointer` does. Small databases are to meet that, too.
    let checkpointPages: Int
    /// As `StoreOptions.unfoldedClocks`.
    let unfoldedClocks: Int
    /// Each connection has SQLite's pool for small allocations.
    let hasLookaside: Bool
    /// Sorts and changed pages for which the cache has no room go to the disk.
    let spills: Bool
    /// Bytes of a block that the maker of a copy aims for, and of the rows that its taker stages in one transaction: half of what may be
    /// on its way, so that the link is busy meanwhile.
    let copyBlockBytes: Int
    let copyStepBytes: Int
}

extension StoreOptions {
    @inline(__always)
    var scale: StoreScale {
        if simulated {
            StoreScale(
                pageBytes: 1_024, writerCacheKiB: 32, readerCacheKiB: 64, writerStatements: 8, readerStatements: 4, busyMilliseconds: 0,
                checkpointPages: 200, unfoldedClocks: min(unfoldedClocks, 1_024), hasLookaside: false, spills: false,
                copyBlockBytes: 16 << 10, copyStepBytes: 16 << 10)
        } else {
            StoreScale(
                pageBytes: 4_096, writerCacheKiB: cacheKiB, readerCacheKiB: min(cacheKiB, readerCacheKiB), writerStatements: 128,
                readerStatements: 64, busyMilliseconds: 5_000, checkpointPages: 1_000, unfoldedClocks: unfoldedClocks, hasLookaside: true,
                spills: true, copyBlockBytes: 256 << 10, copyStepBytes: 2 << 20)
        }
    }
}
