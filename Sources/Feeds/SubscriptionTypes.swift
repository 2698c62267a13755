import PatinaCore
import PatinaStore

/// Names a subscription: what clients come back with. Written as a UUID with hyphens.
public struct SubscriptionID: Hashable, Sendable, CustomStringConvertible {
    let bits: ActorID

    init(_ bits: ActorID) { self.bits = bits }

    /// Nil for text that is no UUID.
    public init?(_ text: String) {
        guard let bits = ActorID(text) else { return nil }
        self.bits = bits
    }

    public var description: String { bits.description }
}

/// What a client asks for.
public struct SubscriptionRequest: Sendable {
    public enum Target: Sendable {
        /// The subscription with the same query, or a new one.
        case query(Statement)
        case id(SubscriptionID)
    }

    public var target: Target
    /// The last change that the client has seen: what follows it is sent, and no rows. Nil, or 0 without `skipsRows`: the rows first.
    public var from: UInt64?
    /// No rows, only changes: from now on, or those behind `from`.
    public var skipsRows: Bool
    /// Followed from its rows on when the subscription, or a change behind `from`, is forgotten: for clients that cannot ask again.
    /// Nil: they are refused.
    public var otherwise: Statement?

    public init(_ target: Target, from: UInt64? = nil, skipsRows: Bool = false, otherwise: Statement? = nil) {
        self.target = target
        self.from = from
        self.skipsRows = skipsRows
        self.otherwise = otherwise
    }
}

/// Why there is no subscription.
public enum SubscriptionRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    /// SQLite does not take the statement, or it is none that can be followed.
    case query(String, code: ErrorCode = .invalidStatement)
    /// The token lacks a right, or the request names a table that is hidden from the token.
    case forbidden(String)
    case unknown(SubscriptionID)
    /// A client wants to go on with a query that nobody follows.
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
    /// Stays the same as long as the row is in the result, and is never given to another one.
    public var id: UInt64
    /// The values of its columns, as `ValueCodec` writes them.
    public var cells: [UInt8]

    public init(id: UInt64, cells: [UInt8]) {
        self.id = id
        self.cells = cells
    }
}

/// How a result changed.
public struct SubscriptionChange: Hashable, Sendable {
    public enum Kind: UInt8, Sendable { case insert, update, delete }

    public var kind: Kind
    /// Of a row that was deleted, what it held last.
    public var row: SubscriptionRow
    /// Counts up by one, from 1.
    public var id: UInt64

    public init(kind: Kind, row: SubscriptionRow, id: UInt64) {
        self.kind = kind
        self.row = row
        self.id = id
    }
}

/// Changes that belong together: after them the result is the query's at one moment.
public final class SubscriptionChanges: Sendable {
    /// At least one, in ascending order of id.
    public let changes: [SubscriptionChange]
    /// What doors make of the changes, once for all of their clients.
    public let encodings = OnceEncoded()

    /// - Parameter changes: at least one.
    public init(_ changes: [SubscriptionChange]) {
        precondition(!changes.isEmpty, "a batch has changes")
        self.changes = changes
    }

    public var first: UInt64 { changes[0].id }
    public var last: UInt64 { changes[changes.count - 1].id }
}

/// A part of what a client gets.
public enum SubscriptionPart: Sendable {
    /// Comes first, unless the client goes on from a change.
    case columns([String])
    case rows(ArraySlice<SubscriptionRow>)
    /// All rows were sent.
    /// - time: how long the query ran when it ran first.
    /// - lastChange: the last change that is in the rows; 0 before the first.
    case endOfRows(time: Duration, lastChange: UInt64)
    case changes(SubscriptionChanges)
}

/// Why a stream ends.
public enum SubscriptionEnd: Hashable, Sendable {
    /// For good; the client has to begin anew, with the rows.
    case failed(String, code: ErrorCode = .historyLost)
    /// The node goes away: the client can go on from its last change, here after a restart.
    case interrupted

    /// The same for a client whose stream has not begun.
    var refusal: SubscriptionRefusal {
        switch self {
        case .failed(let reason, _): .storage(reason)
        case .interrupted: .unavailable("the node is on its way down")
        }
    }
}

/// Takes what a client of a subscription gets. Calls come one after the other, all from one thread.
public protocol SubscriptionSink: AnyObject, Sendable {
    /// The subscription is there, and its parts follow. Called first, unless `refuse` is.
    ///
    /// - Parameter hash: of the query's text with its parameters written out.
    func open(_ id: SubscriptionID, hash: UInt64)

    /// There is none, and nothing follows.
    func refuse(_ refusal: SubscriptionRefusal)

    /// Passes a part on. As `RowSink.flush`.
    func send(_ part: SubscriptionPart, resume: @escaping @Sendable () -> Void) -> RowSinkState

    /// Nothing follows. Not called when the client is gone.
    func end(_ reason: SubscriptionEnd)
}

/// Takes the keys of a table's rows that change. Calls come one after the other, all from one thread.
public protocol TableSink: AnyObject, Sendable {
    func open(_ id: SubscriptionID)
    func refuse(_ refusal: SubscriptionRefusal)
    /// - Parameter changes: at least one; of rows that are gone, `isDeleted`.
    func send(_ changes: [ChangedKey], resume: @escaping @Sendable () -> Void) -> RowSinkState
    func end(_ reason: SubscriptionEnd)
}

/// A row that was written or deleted.
public struct ChangedKey: Hashable, Sendable {
    public var isDeleted: Bool
    /// The primary key's values, in its order.
    public var key: [Value]

    public init(isDeleted: Bool, key: [Value]) {
        self.isDeleted = isDeleted
        self.key = key
    }
}
