import PatinaCore
import PatinaFeeds
import PatinaHost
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
        /// The table does not exist. `again` follows when it is created.
        case missing
        /// The subscription has ended.
        case over
        /// It is time to subscribe again.
        case again
        /// A caller is waiting until the catalog reflects the rows with these keys.
        case asked([[Value]], OneShot<Void>)
        /// A caller is waiting until the catalog reflects all tables.
        case reload(OneShot<Void>)
    }

    /// Yields when events are waiting.
    let wakeup: AsyncStream<Void>
    private let ring: AsyncStream<Void>.Continuation
    private let update = Mutex<[(table: String, update: TableUpdate)]>([])

    init() { (wakeup, ring) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1)) }

    func put(_ item: TableUpdate, of table: String) {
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
                case .missing, .over, .again, .asked, .reload: break
                }
            }
            waiting.append((table, item))
        }
        ring.yield()
    }

    func take() -> [(table: String, update: TableUpdate)] {
        update.withLock { waiting in
            defer { waiting = [] }
            // Details are written before their service, but coalescing may have moved the service's key ahead of them.
            let details = BuiltInTable.details.name
            return waiting.count < 2 ? waiting : waiting.filter { $0.table == details } + waiting.filter { $0.table != details }
        }
    }
}

/// Forwards the updates of one table to a `TableInbox`.
final class TableInboxSink: AwaitingTableSink {
    private let table: String
    private let inbox: TableInbox

    init(_ table: String, _ inbox: TableInbox) {
        self.table = table
        self.inbox = inbox
    }

    func open(_ id: SubscriptionID) { inbox.put(.everything, of: table) }

    func refuse(_ refusal: SubscriptionRefusal) {
        switch refusal {
        case .query(_, code: .noSuchTable): inbox.put(.missing, of: table)
        case .query, .forbidden, .unknown, .nothingToResume, .overloaded, .unavailable, .storage: inbox.put(.over, of: table)
        }
    }

    func tableWasCreated() { inbox.put(.again, of: table) }

    func send(_ changes: [ChangedKey], resume: @escaping @Sendable () -> Void) -> RowSinkState {
        inbox.put(.rows(changes.map(\.key)), of: table)
        return .ready
    }

    func end(_ reason: SubscriptionEnd) {
        // Any other reason means that the node is shutting down.
        if case .failed = reason { inbox.put(.over, of: table) }
    }
}
