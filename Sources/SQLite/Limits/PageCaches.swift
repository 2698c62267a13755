import CSQLite

/// Wraps SQLite's page cache so that `QueryMemory` does not charge cached database pages to the statement that first read them. Pages of a
/// statement's temporary tables, as for a sort or DISTINCT, are charged.
enum PageCaches {
    fileprivate struct Front {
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
            let front = UnsafeMutablePointer<Front>.allocate(capacity: 1)
            front.initialize(to: Front(below: cache, isOfFile: isOfFile != 0 && !QueryMemory.isCounting))
            return OpaquePointer(front)
        }
        methods.xCachesize = { below.xCachesize(front($0).below, $1) }
        methods.xPagecount = { below.xPagecount(front($0).below) }
        methods.xFetch = { cache, number, create in
            let front = front(cache)
            guard create != 0, front.isOfFile, QueryMemory.isCounting else { return below.xFetch(front.below, number, create) }
            // The page is usually cached already.
            return below.xFetch(front.below, number, 0) ?? QueryMemory.forPages { below.xFetch(front.below, number, create) }
        }
        methods.xUnpin = { below.xUnpin(front($0).below, $1, $2) }
        methods.xRekey = { below.xRekey(front($0).below, $1, $2, $3) }
        methods.xTruncate = { below.xTruncate(front($0).below, $1) }
        methods.xDestroy = { cache in
            guard let cache else { return }
            below.xDestroy(front(cache).below)
            UnsafeMutablePointer<Front>(cache).deallocate()
        }
        methods.xShrink = { below.xShrink(front($0).below) }
        return patina_sqlite3_config_pcache2(&methods) == SQLITE_OK
    }
}

/// SQLite's own methods. Written once, before anything reads them.
nonisolated(unsafe) private var below = sqlite3_pcache_methods2()

private func front(_ cache: OpaquePointer?) -> PageCaches.Front {
    guard let cache else { preconditionFailure("SQLite names the cache that it means") }
    return UnsafeMutablePointer<PageCaches.Front>(cache).pointee
}
