import PatinaCore
import PatinaFeeds
import PatinaIO
import PatinaStore
import Synchronization

/// What is to be done about the tables, from the threads that know it to the task that does it.
final class TableInbox: Sendable {
    enum News: Sendable {
        /// The rows with these keys changed.
        case rows([[Value]])
        /// The table has to be read whole.
        case everything
        /// There is no such table, in the words of whoever looked for it.
        case missing(String)
        /// Its changes are not told any more.
        case over
        /// It is time to ask for its changes again.
        case again
        /// Somebody waits until the catalogue has the rows with these keys as they are now.
        case asked([[Value]], OneShot<Void>)
    }

    /// Rings when there is something to take.
    let bell: AsyncStream<Void>
    private let ring: AsyncStream<Void>.Continuation
    private let news = Mutex<[(table: CatalogueTable, news: News)]>([])

    init() { (bell, ring) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1)) }

    func put(_ item: News, of table: CatalogueTable) {
        news.withLock { waiting in
            if case .rows(let keys) = item, let last = waiting.lastIndex(where: { $0.table == table }) {
                switch waiting[last].news {
                // It will be read whole anyway.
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

/// Passes on what is told of one table.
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
        // Else the node is on its way down.
        if case .failed = reason { inbox.put(.over, of: table) }
    }
}
