import PatinaProtocol

/// The reliable connection between two machines: what QUIC's is between two processes, as far as its users can tell.
///
/// A thousand machines have half a million of them, each of which is touched with every message: so one fits a line of a processor's cache.
struct SimulatedConnection {
    /// Places in the session table, in the order in which they were opened.
    var sessions: [Int] = []
    /// When the handshake is over.
    var readyAt = Instant.zero
    private let ends: (left: Int32, right: Int32)
    private var processes: (left: Int32, right: Int32) = (0, 0)
    private var losses: UInt32 = 0
    var isEstablished = false
    /// Since when nothing has got through; nil while things do.
    var blockedSince: Instant?

    init(left: Int, right: Int) { ends = (Int32(left), Int32(right)) }

    /// The two machines; `left` has the smaller number.
    var left: Int { Int(ends.left) }
    var right: Int { Int(ends.right) }

    /// Counts the losses; what belongs to an earlier epoch is gone.
    var epoch: UInt64 { UInt64(losses) }

    mutating func beginEpoch() { losses += 1 }

    /// The processes that the connection is between, once it is established.
    var lives: (left: Int, right: Int) {
        get { (Int(processes.left), Int(processes.right)) }
        set { processes = (Int32(newValue.left), Int32(newValue.right)) }
    }

    func life(of host: Int) -> Int { Int(host == left ? processes.left : processes.right) }
}

/// Handshakes in a row that were refused, of the ends that have had any.
struct Refusals {
    struct End: Hashable {
        let connection: Int
        let host: Int
    }

    struct Row {
        var count = 0
        /// When the next attempt may be.
        var notBefore = Instant.zero
    }

    private var rows: [End: Row] = [:]

    subscript(end: End) -> Row? {
        get { rows.isEmpty ? nil : rows[end] }
        set { if newValue != nil || !rows.isEmpty { rows[end] = newValue } }
    }
}

/// A session between two processes. The end that opened it is number 0; direction 0 is what that end sends.
package struct Session {
    /// Never used again, so that a late arrival does not meet another session in the same place.
    package let serial: UInt64
    package let connection: Int
    let epoch: UInt64
    package var ends: [End]
    /// Draws where bytes are cut.
    package var random: Random

    package struct End {
        package let host: Int
        /// 0 for the accepting end until the opening has arrived.
        package var life: Int
        package var id: SessionID?
        /// The process has lost, reset or finished the session, or is gone.
        var isClosed = false
        /// What this end sends and could not send yet.
        var outbox: [SessionItem] = []
        /// A retry of the outbox is in the heap.
        var isRetrying = false
        /// When the last thing that this end sent arrives: nothing overtakes it.
        var lastArrival = Instant.zero
        var finishArrived = false
    }
}

/// All sessions of a run; places are used again.
package struct SessionTable {
    private var entries: [Session?] = []
    private var free: [Int] = []
    private(set) var lastSerial: UInt64 = 0

    package mutating func insert(_ make: (UInt64) -> Session) -> Int {
        lastSerial += 1
        let session = make(lastSerial)
        if let place = free.popLast() {
            entries[place] = session
            return place
        }
        entries.append(session)
        return entries.count - 1
    }

    package mutating func remove(_ place: Int) {
        precondition(entries[place] != nil, "a session is removed twice")
        entries[place] = nil
        free.append(place)
    }

    /// True while the session that had this serial is still there.
    package func holds(_ place: Int, serial: UInt64) -> Bool { entries[place]?.serial == serial }

    package subscript(place: Int) -> Session {
        get {
            guard let session = entries[place] else { preconditionFailure("there is no session at place \(place)") }
            return session
        }
        _modify {
            guard entries[place] != nil else { preconditionFailure("there is no session at place \(place)") }
            yield &entries[place]!
        }
    }
}
