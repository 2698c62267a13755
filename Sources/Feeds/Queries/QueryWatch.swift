import PatinaCore
import PatinaStore
import Synchronization

/// Reports once when the queries of a snapshot may have other results than they had in it.
///
/// Every name in a query counts as a table if one has that name. A table too many costs only a needless report.
package final class QueryWatch: Sendable {
    /// These functions can read the clock.
    private static let timeFunctions: Set<String> = ["date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff", "now"]
    /// Keywords for the time, and the virtual tables and functions that show the node's state.
    private static let unreportedPrefixes = ["current_", "sqlite_", "pragma_", "crsql_", "__corro_", "__patina_"]

    private let feed: CommitFeed
    private let watch: TableWatch
    private let isIncomplete = Atomic(false)

    /// - Parameter changed: called on any thread, at most once for each snapshot. It must be fast.
    package init(_ feed: CommitFeed, changed: @escaping @Sendable () -> Void) {
        self.feed = feed
        watch = TableWatch(changed: changed)
    }

    deinit { feed.remove(watch) }

    /// Call this before the snapshot is opened.
    package func begin() {
        isIncomplete.store(false, ordering: .sequentiallyConsistent)
        feed.arm(watch)
    }

    /// Call this for each query of the snapshot.
    ///
    /// - Parameter rights: a token must not learn when a table changes that is hidden from it.
    package func note(_ sql: String, _ relations: Relations, rights: Rights? = nil) {
        var tables: [String] = []
        var seen: BytewiseSet = []
        var texts = [(text: QueryText(sql), rights: rights?.readsEverything == true ? nil : rights)]
        while let (text, rights) = texts.popLast() {
            for index in text.tokens.indices where text.isName(index) {
                let name = text.words[index]
                var isUnreported = Self.timeFunctions.contains(name) && text.isSymbol(index + 1, "(")
                switch rights?.mayRead(name) == false ? nil : relations.byName[name] {
                case .reported(let table)?: tables.append(table)
                case .view(let definition)?: if seen.insert(name).inserted { texts.append((QueryText(definition), nil)) }
                case .other?: isUnreported = true
                case nil: if Self.unreportedPrefixes.contains(where: name.hasPrefix) { isUnreported = true }
                }
                if isUnreported { isIncomplete.store(true, ordering: .sequentiallyConsistent) }
            }
        }
        feed.note(tables, readBy: watch)
    }

    /// Call this after the last query.
    ///
    /// - Returns: false if a result can also change without a report, for example with the time.
    package func end() -> Bool {
        feed.narrow(watch)
        return !isIncomplete.load(ordering: .sequentiallyConsistent)
    }
}
