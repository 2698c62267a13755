import PatinaCore
import PatinaFeeds
import PatinaIO
import PatinaStore
import Synchronization

/// A queue that carries table events from the subscription thread to `CatalogueFeed`'s task, coalescing row changes.
final class TableInbox: Sendable {
    enum TableUpdate: Sendable {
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
    let wakeup: AsyncStream<Void>
    private let ring: AsyncStream<Void>.Continuation
    private let update = Mutex<[(table: CatalogueTable, update: TableUpdate)]>([])

    init() { (wakeup, ring) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1)) }

    func put(_ item: TableUpdate, of table: CatalogueTable) {
        update.withLock { waiting in
            if case .rows(let keys) = item, let last = waiting.lastIndex(where: { $0.table == table }) {
                switch waiting[last].update {
                // The whole table will be reloaded anyway.
                case .everything: return
                case .rows(let known) where known.count + keys.count > CatalogueFeed.rowLimit:
                    waiting[last].update = .everything
                    return
                case .rows(let known):
                    waiting[last].update = .rows([])
                    waiting[last].update = .rows(known + keys)
                    return
                case .missing, .over, .again, .asked: break
                }
            }
            waiting.append((table, item))
        }
        ring.yield()
    }

    func take() -> [(table: CatalogueTable, update: TableUpdate)] {
        update.withLock { waiting in
            defer { waiting = [] }
            return waiting
        }
    }
}

/// Forwards the updates of one table to a `TableInbox`.
final class TableInboxSink: TableSink {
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
