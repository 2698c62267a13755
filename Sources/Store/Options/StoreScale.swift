/// The size settings that differ between an agent's single store and the thousands of stores in a simulation.
struct StoreScale {
    let pageBytes: Int
    /// The sizes of the page caches.
    let writerCacheKiB: Int
    let readerCacheKiB: Int
    /// The memory for the visible schemas of one connection. It scales with the page cache, and thus with the host's memory.
    var visibleSchemaBytes: Int { (2 << 10) * max(2 << 10, min(readerCacheKiB, 16 << 10)) }
    /// The number of client statements that a connection caches.
    let writerStatements: Int
    let readerStatements: Int
    /// How long a reader waits for a lock. A simulation is single-threaded, so waiting there would be useless.
    let busyMilliseconds: CInt
    /// The WAL size at which a commit checkpoints when there is no `Checkpointer`. Simulations use a small one, so that they exercise this.
    let checkpointPages: Int
    /// The value of `StoreOptions.unfoldedClocks`.
    let unfoldedClocks: Int
    /// Whether connections use SQLite's lookaside allocator.
    let hasLookaside: Bool
    /// Whether sorts and dirty pages spill to disk when the cache is full.
    let spills: Bool
    /// The target size of a snapshot block, and of the rows that the receiver stages in one transaction. The latter is half of the transfer
    /// window, so the link stays busy meanwhile.
    let snapshotBlockBytes: Int
    let snapshotStepBytes: Int
}

extension StoreOptions {
    @inline(__always)
    var scale: StoreScale {
        if simulated {
            StoreScale(
                pageBytes: 1_024, writerCacheKiB: 32, readerCacheKiB: 64, writerStatements: 8, readerStatements: 4, busyMilliseconds: 0,
                checkpointPages: 200, unfoldedClocks: min(unfoldedClocks, 1_024), hasLookaside: false, spills: false,
                snapshotBlockBytes: 16 << 10, snapshotStepBytes: 16 << 10)
        } else {
            StoreScale(
                pageBytes: 4_096, writerCacheKiB: cacheKiB, readerCacheKiB: min(cacheKiB, readerCacheKiB), writerStatements: 128,
                readerStatements: 64, busyMilliseconds: 5_000, checkpointPages: 1_000, unfoldedClocks: unfoldedClocks, hasLookaside: true,
                spills: true, snapshotBlockBytes: 256 << 10, snapshotStepBytes: 2 << 20)
        }
    }
}
