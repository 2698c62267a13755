import CSQLite

/// Wraps SQLite's page cache so that `QueryMemory` does not charge cached database pages to the statement that first read them. Pages of a
/// statement's temporary tables, as for a sort or DISTINCT, are charged.
enum PageCacheShim {
    fileprivate struct Shim {
        var below: OpaquePointer?
        /// The cache is backed by a file and was not created by a client's statement.
        var isOfFile: Bool
    }

    /// Has to be called before SQLite is used. Returns false if that is too late.
    static func install() -> Bool {
        guard patina_sqlite3_config_getpcache2(&below) == SQLITE_OK else { return false }
        var methods = below
        methods.xCreate = { pageBytes, extraBytes, isOfFile in
            guard let cache = below.xCreate(pageBytes, extraBytes, isOfFile) else { return nil }
            let shim = UnsafeMutablePointer<Shim>.allocate(capacity: 1)
            shim.initialize(to: Shim(below: cache, isOfFile: isOfFile != 0 && !QueryMemory.isCounting))
            return OpaquePointer(shim)
        }
        methods.xCachesize = { below.xCachesize(shim($0).below, $1) }
        methods.xPagecount = { below.xPagecount(shim($0).below) }
        methods.xFetch = { cache, number, create in
            let shim = shim(cache)
            guard create != 0, shim.isOfFile, QueryMemory.isCounting else { return below.xFetch(shim.below, number, create) }
            // The page is usually cached already.
            return below.xFetch(shim.below, number, 0) ?? QueryMemory.uncharged { below.xFetch(shim.below, number, create) }
        }
        methods.xUnpin = { below.xUnpin(shim($0).below, $1, $2) }
        methods.xRekey = { below.xRekey(shim($0).below, $1, $2, $3) }
        methods.xTruncate = { below.xTruncate(shim($0).below, $1) }
        methods.xDestroy = { cache in
            guard let cache else { return }
            below.xDestroy(shim(cache).below)
            UnsafeMutablePointer<Shim>(cache).deallocate()
        }
        methods.xShrink = { below.xShrink(shim($0).below) }
        return patina_sqlite3_config_pcache2(&methods) == SQLITE_OK
    }
}

/// SQLite's own page cache methods. They are written once, before anything reads them.
nonisolated(unsafe) private var below = sqlite3_pcache_methods2()

private func shim(_ cache: OpaquePointer?) -> PageCacheShim.Shim {
    guard let cache else { preconditionFailure("SQLite must pass a page cache") }
    return UnsafeMutablePointer<PageCacheShim.Shim>(cache).pointee
}
