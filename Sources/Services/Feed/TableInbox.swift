import PatinaCore
import PatinaFeeds
import PatinaIO
import PatinaStore
import Synchronization

/// A queue that carries table events from the subscription thread to `CatalogueFeed`'s task, coalescing row changes.
final class TableInbox: Sendable {
    enum News: Sendable {
        /// The rows with these keys changed.
        case rows([[Value]])
        /// The whole table must be reloaded.
        case everything
        /// The table does not exist; the value is the error message.
        case missing(String)
        /// The subscription has ended.
        case over
        /// It is time to subscribe again.
        case again
        /// A caller is waiting until the catalog reflects the rows with these keys.
        case asked([[Value]], OneShot<Void>)
    }

    /// Yields when events are waiting.
    let bell: AsyncStream<Void>
    private let ring: AsyncStream<Void>.Continuation
    private let news = Mutex<[(table: CatalogueTable, news: News)]>([])

    init() { (bell, ring) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1)) }

    func put(_ item: News, of table: CatalogueTable) {
        news.withLock { waiting in
            if case .rows(let keys) = item, let last = waiting.lastIndex(where: { $0.table == table }) {
                switch waiting[last].news {
                // The whole table will be reloaded anyway.
                case .everything: return
                case .rows(let known) where known.count + keys.count > CatalogueFeed.rowLimit:
                    waiting[last].news = .everything
                    return
                case .rows(let known):
                    waiting[last].news = .rows([])
                    waiting[last].news = .rows(known + keys)
                    return
                case .missing, .over, .again, .asked: break
                }
            }
            waiting.append((table, item))
        }
        ring.yield()
    }

    func take() -> [(table: CatalogueTable, news: News)] {
        news.withLock { waiting in
            defer { waiting = [] }
            return waiting
        }
    }
}

/// Forwards the updates of one table to a `TableInbox`.
final class TableBell: TableSink {
    private let table: CatalogueTable
    private let inbox: TableInbox

    init(_ table: CatalogueTable, _ inbox: TableInbox) {
        self.table = table
        self.inbox = inbox
    }

    func open(_ id: SubscriptionID) { inbox.put(.everything, of: table) }

    func refuse(_ refusal: SubscriptionRefusal) {
        switch refusal {
        case .query(let reason, _): inbox.put(.missing(reason), of: table)
        case .forbidden, .unknown, .nothingToResume, .overloaded, .unavailable, .storage: inbox.put(.over, of: table)
        }
    }

    func send(_ changes: [ChangedKey], resume: @escaping @Sendable () -> Void) -> RowSinkState {
        inbox.put(.rows(changes.map(\.key)), of: table)
        return .ready
    }

    func end(_ reason: SubscriptionEnd) {
        // Any other reason means that the node is shutting down.
        if case .failed = reason { inbox.put(.over, of: table) }
    }
}
