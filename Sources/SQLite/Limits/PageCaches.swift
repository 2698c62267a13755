import CSQLite

/// Stands in front of SQLite's page cache, for `QueryMemory`: the pages of a database that its connection keeps are no memory of the
/// statement that happened to read them first. Those of tables that a statement makes for itself, as a sort or DISTINCT does, are.
enum PageCaches {
    fileprivate struct Front {
        var below: OpaquePointer?
        /// Its pages can be read from a file again, and it was there before any statement of a user.
        var isOfFile: Bool
    }

    /// To be called before SQLite is used. False when that is too late.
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
            // Mostly the page is there.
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
