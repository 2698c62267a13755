import PatinaCore
import PatinaStore

/// The id with which a client resumes a subscription, formatted as a UUID with hyphens.
public struct SubscriptionID: Hashable, Sendable, CustomStringConvertible {
    let bits: ActorID

    init(_ bits: ActorID) { self.bits = bits }

    /// Nil if the text is not a UUID.
    public init?(_ text: String) {
        guard let bits = ActorID(text) else { return nil }
        self.bits = bits
    }

    public var description: String { bits.description }
}

/// A client's request to start or resume a subscription.
public struct SubscriptionRequest: Sendable {
    public enum Target: Sendable {
        /// Joins the subscription with the same query, or creates one.
        case query(Statement)
        case id(SubscriptionID)
    }

    public var target: Target
    /// The last change that the client has seen. Only later changes are sent. With nil, or 0 without `skipsRows`, the rows are sent first.
    public var from: UInt64?
    /// Sends only changes: those after `from`, or from now on.
    public var skipsRows: Bool
    /// The query to start over with if the subscription or the changes after `from` are gone, for clients that cannot retry themselves. If
    /// nil, the request is refused.
    public var otherwise: Statement?
    /// The client replaces its id with that of each response; see `SubscriptionIDs`.
    package var renewsID = false

    public init(_ target: Target, from: UInt64? = nil, skipsRows: Bool = false, otherwise: Statement? = nil) {
        self.target = target
        self.from = from
        self.skipsRows = skipsRows
        self.otherwise = otherwise
    }
}

/// Why a subscription request was refused.
public enum SubscriptionRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    /// The statement is invalid or cannot be subscribed to, or the position is unavailable.
    case query(String, code: ErrorCode = .invalidStatement)
    /// The token lacks a right, or the request names a table that is hidden from the token.
    case forbidden(String)
    case unknown(SubscriptionID)
    /// The client wants to resume a query that has no subscription.
    case nothingToResume
    /// A limit is reached. The request may succeed later.
    case overloaded(String)
    /// The node is shutting down.
    case unavailable(String)
    case storage(String)

    init(_ error: StoreError) {
        if error.isForbidden {
            self = .forbidden(error.description)
        } else {
            self = error.isFatal ? .storage(error.description) : .query(error.description, code: error.code)
        }
    }

    public var code: ErrorCode {
        switch self {
        case .query(_, let code): code
        case .forbidden: .forbidden
        case .unknown: .notFound
        case .nothingToResume: .historyLost
        case .overloaded: .overloaded
        case .unavailable: .unavailable
        case .storage: .storageFailed
        }
    }

    public var description: String {
        switch self {
        case .query(let reason, _), .forbidden(let reason), .overloaded(let reason), .unavailable(let reason), .storage(let reason): reason
        case .unknown(let id): "could not find subscription with id \(id)"
        case .nothingToResume: "a `from` query param was supplied, but no existing subscription found"
        }
    }
}

/// A row of a subscription's result.
public struct SubscriptionRow: Hashable, Sendable {
    /// Stable while the row is in the result, and never reused.
    public var id: UInt64
    /// The values of its columns, as `ValueCodec` writes them.
    public var cells: [UInt8]

    public init(id: UInt64, cells: [UInt8]) {
        self.id = id
        self.cells = cells
    }
}

/// One change to a subscription's result.
public struct SubscriptionChange: Hashable, Sendable {
    public enum Kind: UInt8, Sendable { case insert, update, delete }

    public var kind: Kind
    /// For a delete, the row's last values.
    public var row: SubscriptionRow
    /// Consecutive, starting after the `lastChange` of `SubscriptionPart.endOfRows`.
    public var id: UInt64

    public init(kind: Kind, row: SubscriptionRow, id: UInt64) {
        self.kind = kind
        self.row = row
        self.id = id
    }
}

/// Consecutive changes of one batch.
public final class SubscriptionChanges: Sendable {
    /// At least one, in ascending order of id.
    public let changes: [SubscriptionChange]
    /// The id of the batch's last change, which may come in a later message. After it, the result matches the query at one moment.
    public let batchEnd: UInt64
    /// The changes' wire encodings, shared by all clients.
    public let encodings = EncodingCache()

    /// - Parameter changes: at least one.
    public convenience init(_ changes: [SubscriptionChange]) { self.init(changes, batchEnd: nil) }

    package init(_ changes: [SubscriptionChange], batchEnd: UInt64?) {
        precondition(!changes.isEmpty, "a batch has changes")
        self.changes = changes
        self.batchEnd = batchEnd ?? changes[changes.count - 1].id
    }

    public var first: UInt64 { changes[0].id }
    public var last: UInt64 { changes[changes.count - 1].id }
}

/// One message of a subscription's stream.
public enum SubscriptionPart: Sendable {
    /// Sent first, unless the client is resuming.
    case columns([String])
    case rows(ArraySlice<SubscriptionRow>)
    /// All initial rows were sent.
    /// - time: the duration of the query's first run.
    /// - lastChange: the last change that the rows include. Before the first change, it is 0 unless the query may have had another
    ///   subscription.
    case endOfRows(time: Duration, lastChange: UInt64)
    case changes(SubscriptionChanges)
}

/// Why a stream ends.
public enum SubscriptionEnd: Hashable, Sendable {
    /// The client must start over with a new subscription.
    case failed(String, code: ErrorCode = .historyLost)
    /// The node is shutting down. The client can resume here after the restart.
    case interrupted

    /// The equivalent refusal, for a stream that has not started.
    var refusal: SubscriptionRefusal {
        switch self {
        case .failed(let reason, _): .storage(reason)
        case .interrupted: .unavailable("the node is shutting down")
        }
    }
}

/// Receives a subscription's stream. All calls come from one thread.
public protocol SubscriptionSink: AnyObject, Sendable {
    /// The subscription is accepted. Either this or `refuse` is called first.
    ///
    /// - Parameter hash: the hash of the SQL with expanded parameters.
    func open(_ id: SubscriptionID, hash: UInt64)

    /// The request is refused. No call follows.
    func refuse(_ refusal: SubscriptionRefusal)

    /// Delivers a message, with backpressure as in `RowSink.flush`.
    func send(_ part: SubscriptionPart, resume: @escaping @Sendable () -> Void) -> RowSinkState

    /// The stream ends. Not called if the client is gone.
    func end(_ reason: SubscriptionEnd)
}

/// Receives the keys of a table's changed rows. All calls come from one thread.
public protocol TableSink: AnyObject, Sendable {
    func open(_ id: SubscriptionID)
    func refuse(_ refusal: SubscriptionRefusal)
    /// - Parameter changes: at least one.
    func send(_ changes: [ChangedKey], resume: @escaping @Sendable () -> Void) -> RowSinkState
    func end(_ reason: SubscriptionEnd)
}

/// A `TableSink` that wants to know when a missing table is created, so that it can subscribe again without polling.
package protocol AwaitingTableSink: TableSink {
    /// Called once, after `refuse` has reported the table as missing.
    func tableWasCreated()
}

/// A `TableSink` that receives whole rows instead of keys, so that it need not query them. It cannot apply backpressure.
package protocol RowTableSink: TableSink {
    /// - Parameter rows: in commit order. A changed key appears as a deletion and an insertion.
    func take(_ rows: [CommittedChanges.Row], columns: [String])
}

/// A `RowTableSink` of a subscriber that follows several tables, and must see each commit in all of them at once.
package protocol BatchTableSink: RowTableSink {
    /// Called when the sinks of all tables have received the rows of some whole commits, or have ended.
    ///
    /// - Parameter changesSchema: rows may be missing. Unlike other streams of rows, this one continues.
    func endBatch(changesSchema: Bool)
}

extension RowTableSink {
    package func send(_ changes: [ChangedKey], resume: @escaping @Sendable () -> Void) -> RowSinkState {
        preconditionFailure("a sink for rows is never sent keys")
    }
}

/// The key of a row that was written or deleted.
public struct ChangedKey: Hashable, Sendable {
    public var isDeleted: Bool
    /// The primary key's values, in its order.
    public var key: [Value]

    public init(isDeleted: Bool, key: [Value]) {
        self.isDeleted = isDeleted
        self.key = key
    }
}
