import PatinaCore
import PatinaStore

/// A change of a row, as the feed of all changes tells it.
public struct RowChangeEvent: Sendable {
    /// Greater than that of every change before it.
    public var id: UInt64
    /// The id of the last change that was committed together with this one.
    public var commit: UInt64
    public var table: CommittedChanges.Table
    /// Nil for a row that was inserted.
    public var before: [Value]?
    /// Nil for a row that was deleted.
    public var after: [Value]?
    /// Who wrote it, and in which version; nil for what the node did by itself.
    public var origin: CommittedChanges.Origin?

    public init(
        id: UInt64, commit: UInt64, table: CommittedChanges.Table, before: [Value]?, after: [Value]?, origin: CommittedChanges.Origin?
    ) {
        self.id = id
        self.commit = commit
        self.table = table
        self.before = before
        self.after = after
        self.origin = origin
    }
}

/// A part of the feed of all changes.
public enum ChangeFeedPart: Sendable {
    /// Comes first: the id of the last change before the feed. For a token again now and then, while only others' tables change.
    case position(UInt64)
    case changes([RowChangeEvent])
    /// So many rows of these tables changed that they are not told one by one: they have to be read again.
    case missing(tables: [String], id: UInt64)
}

/// Takes the feed of all changes. Calls come one after the other, all from one thread.
public protocol ChangeFeedSink: AnyObject, Sendable {
    func open()
    func refuse(_ refusal: SubscriptionRefusal)
    func send(_ part: ChangeFeedPart, resume: @escaping @Sendable () -> Void) -> RowSinkState
    func end(_ reason: SubscriptionEnd)
}

/// Somebody who follows all changes: a place in the history.
final class ChangeClient {
    let number: UInt64
    let sink: any ChangeFeedSink
    /// The last change that the client has; nil: it begins with the present.
    var last: UInt64?
    var isOpen = false
    var isBusy = false
    /// Nil: it is told of all tables.
    var rights: Rights?
    /// Commits in a row of which its rights have left nothing.
    var silentCommits = 0
    /// After so many it hears where the feed is: else it would come back to a place that the history has lost.
    static let silentCommitsMaximum = 16

    init(number: UInt64, last: UInt64?, sink: any ChangeFeedSink) {
        self.number = number
        self.last = last
        self.sink = sink
    }

    func end(_ reason: SubscriptionEnd) { if isOpen { sink.end(reason) } else { sink.refuse(reason.refusal) } }
}

extension Subscriptions {
    /// Tells `sink` every change of every replicated row, behind the change `last` or from now on. `Store.keepChangeHistory` must have been
    /// called before.
    public func followChanges(after last: UInt64?, _ sink: any ChangeFeedSink) -> ClientNumber {
        let client = ChangeClient(number: nextClient, last: last, sink: sink)
        nextClient += 1
        changeClients.append(client)
        return client.number
    }

    var hasWaitingChangeClients: Bool { changeClients.contains { !$0.isOpen } }

    /// Gives everybody what is in the history behind their places.
    func tellChanges() {
        for client in changeClients where !client.isBusy { tell(client) }
    }

    func resumeChanges(_ number: ClientNumber) {
        guard let client = changeClients.first(where: { $0.number == number }) else { return }
        client.isBusy = false
        tell(client)
    }

    private func tell(_ client: ChangeClient) {
        do throws(StoreError) {
            let history = HistoryReader(evaluator.connection.connection)
            if !client.isOpen {
                guard let range = try history.range() else { throw .busy(message: "no history is kept: try again") }
                if let last = client.last, try !history.contains(last, range) {
                    client.sink.refuse(
                        .query(
                            "the changes behind \(last) are not there any more: read the tables, then follow without `after`",
                            code: .historyLost))
                    return changeClients.removeAll { $0 === client }
                }
                client.isOpen = true
                client.sink.open()
                let last = client.last ?? range.upperBound
                client.last = last
                send(.position(last), to: client)
            }
            while !client.isBusy, let last = client.last, changeClients.contains(where: { $0 === client }) {
                // Read first: the writer may shorten the history at any time, and what is still there afterwards was there before.
                let read = Result { () throws(StoreError) in try history.read(behind: last) }
                guard let range = try history.range(), try history.contains(last, range) else {
                    throw .statementRefused(message: "the client was too slow: read the tables, then follow without `after`", sql: "")
                }
                let parts = try read.get()
                if parts.isEmpty { return }
                let shown = client.rights?.shown(parts) ?? parts
                if shown.isEmpty, let end = parts.last?.end { passOver(upTo: end, for: client) } else { client.silentCommits = 0 }
                for (part, end) in shown where !client.isBusy {
                    client.last = end
                    send(part, to: client)
                }
            }
        } catch {
            client.end(.failed(error.description))
            changeClients.removeAll { $0 === client }
        }
    }

    private func passOver(upTo end: UInt64, for client: ChangeClient) {
        client.last = end
        client.silentCommits = (client.silentCommits + 1) % ChangeClient.silentCommitsMaximum
        if client.silentCommits == 0 { send(.position(end), to: client) }
    }

    private func send(_ part: ChangeFeedPart, to client: ChangeClient) {
        switch client.sink.send(part, resume: { [resumed, number = client.number] in resumed(number) }) {
        case .ready: break
        case .full: client.isBusy = true
        case .gone: changeClients.removeAll { $0 === client }
        }
    }
}

/// Reads the history that the store keeps with its commits.
private struct HistoryReader {
    let connection: Connection

    init(_ connection: Connection) { self.connection = connection }

    /// The place where the history begins, and the last change. Nil when there is none.
    func range() throws(StoreError) -> ClosedRange<UInt64>? {
        guard let floor = try connection.historyFloor() else { return nil }
        let last = try connection.statement("SELECT max(last) FROM __patina_feed")
        defer { last.reset() }
        guard try last.step(), last.value(0) != .null else { return floor...floor }
        return floor...max(floor, UInt64(bitPattern: last.integer(0)))
    }

    /// True for a change of the history, and for the place where it begins. A number between two changes was taken back by a power loss.
    func contains(_ id: UInt64, _ range: ClosedRange<UInt64>) throws(StoreError) -> Bool {
        if id == range.lowerBound { return true }
        guard range.contains(id) else { return false }
        let statement = try connection.statement("SELECT last FROM __patina_feed WHERE first <= ?1 ORDER BY first DESC LIMIT 1")
        try statement.bind(1, Int64(bitPattern: id))
        defer { statement.reset() }
        return try statement.step() && UInt64(bitPattern: statement.integer(0)) >= id
    }

    /// The changes of the next commit behind a change; empty when there are none.
    func read(behind id: UInt64) throws(StoreError) -> [(part: ChangeFeedPart, end: UInt64)] {
        let statement = try connection.statement("SELECT first, last, changes FROM __patina_feed WHERE last > ?1 ORDER BY first LIMIT 1")
        try statement.bind(1, Int64(bitPattern: id))
        defer { statement.reset() }
        guard try statement.step() else { return [] }
        let (first, last) = (UInt64(bitPattern: statement.integer(0)), UInt64(bitPattern: statement.integer(1)))
        let changes: CommittedChanges
        do throws(MalformedInput) {
            changes = try CommittedChanges(encoded: statement.blob(2))
        } catch {
            throw .corrupt(message: "the history of changes is damaged: \(error.reason)")
        }
        var events: [RowChangeEvent] = []
        var origins = changes.origins[...]
        for (offset, row) in changes.rows().enumerated() {
            while let origin = origins.first, origin.end <= offset { origins.removeFirst() }
            let number = first + UInt64(offset)
            guard number > id else { continue }
            events.append(
                RowChangeEvent(
                    id: number, commit: last, table: changes.tables[row.table], before: row.before, after: row.after,
                    origin: origins.first))
        }
        var parts: [(part: ChangeFeedPart, end: UInt64)] = []
        if let end = events.last?.id { parts.append((.changes(events), end)) }
        if !changes.incomplete.isEmpty { parts.append((.missing(tables: changes.incomplete, id: last), last)) }
        return parts
    }
}
