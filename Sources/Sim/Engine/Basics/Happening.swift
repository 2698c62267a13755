import PatinaProtocol
import PatinaSimScenario

/// An entry of the event heap: what happens next, and to whom.
///
/// Entries that concern a process carry its `life`: what was meant for a process that has ended is dropped.
/// All are as large as the largest, and many wait at a time: what is rare and large has memory of its own.
package enum Happening {
    /// A machine starts its process for the first time.
    case hostStarts(Int)
    case timer(host: Int, life: Int, Timer)
    case datagram(from: Int, to: Int, bytes: [UInt8])
    case message(Message)
    /// A message that could not leave is tried again.
    case messageRetry(Message)
    case sessionItem(SessionArrival)
    /// What could not leave on a session is tried again.
    case sessionRetry(session: Int, serial: UInt64, direction: Int, attempt: Int)
    /// The transport tells a process that something ended: `sessionLost` or `peerLost`.
    case transportEvent(host: Int, life: Int, Event)
    /// A connection whose other end is gone has been silent for too long.
    case connectionExpires(connection: Int, epoch: UInt64)
    case storeFinishes(host: Int, life: Int, StoreTask, StoreToken)
    /// The storage failed for good while something was written that nobody waits for.
    case storeBreaks(host: Int, life: Int, reason: String)
    /// A step of what the store does by itself.
    case storeUpkeep(host: Int, life: Int)
    /// A step of what the store does now and then.
    case storeMaintains(host: Int, life: Int)
    /// A process does what has to be done because another one runs on a copy of its database.
    indirect case parts(host: Int, life: Int, Parting)
    /// The log is moved into the database.
    case logMoves(host: Int, life: Int)
    case transactionArrives(source: Int)
    /// The turn of a transaction that waits for the writer.
    case transactionFinishes(host: Int, life: Int)
    /// A client of a workload of kind `sql` asks its query, and sends what it has made of the answer.
    indirect case clientReads(PlannedTransaction)
    indirect case clientWrites(PlannedTransaction, QueryAnswer)
    /// The window of a check in SQL opens or closes.
    case rulesAsked
    case faultStarts(occurrence: Int)
    case faultEnds(occurrence: Int)
    /// A check begins, or a pending check is looked at again.
    case checkBegins(Int)
    case poll
    /// The regular look at what must always hold.
    case look
    /// A machine that stood still, or was busy, takes the next thing out of its inbox.
    case hostResumes(Int)
    /// Followed queries are brought up to date.
    case subscriptionTurn(host: Int, life: Int)
    /// A node is told how it is.
    case tellsCondition(host: Int, life: Int)
    /// The recorder asks the nodes what they see.
    case sample

    /// A reliable message on its way.
    package struct Message {
        package let from: Int
        let fromLife: Int
        package let to: Int
        package let connection: Int
        let epoch: UInt64
        package let bytes: [UInt8]
        package var attempt = 0
        /// The receiving process; 0 until the message leaves.
        var toLife = 0
    }

    /// Something that arrives on a session, in order.
    package struct SessionArrival {
        package let session: Int
        package let serial: UInt64
        package let direction: Int
        let toLife: Int
        package let item: SessionItem
    }
}

/// What travels on a session.
package enum SessionItem {
    case open
    case bytes([UInt8])
    case finish
    case reset

    /// Bytes that it takes on the wire, with a frame's overhead.
    var wireBytes: Int {
        switch self {
        case .open, .finish, .reset: 40
        case .bytes(let bytes): bytes.count + 40
        }
    }
}
