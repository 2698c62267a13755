/// The state of a sync session that this node opened to fetch the versions that it lacks.
struct ClientSession: Sendable {
    enum State: Sendable {
        /// The greeting was sent, and the server has not responded.
        case greeting
        /// The client has answered the server's sample, which called for a sketch of this width. After the last such answer, no further
        /// sample is allowed.
        case comparing(width: Int, isLast: Bool)
        /// The server is sending its state.
        case learning(PeerState, bytes: Int)
        /// A request is outstanding: the requested versions, and those left to request afterwards.
        case requesting([ReadRequest.Want], SyncNeeds)
        /// The next request is waiting for the apply queue to drain.
        case holding(SyncNeeds)
        /// A snapshot is being requested or received instead of these versions (`SnapshotReceiver`).
        case receivingSnapshot(SyncNeeds)
        /// All versions have been fetched, and the two sides are comparing rows.
        case auditing
        /// This node has closed its direction and is waiting for the server to close its own.
        case finishing
    }

    let id: SessionID
    let server: MemberRecord
    let openedAt: Instant
    /// When data last arrived.
    var heardAt: Instant
    /// The server was asked recently, so it cannot supply the incomplete versions either (`IncompleteVersions`).
    let isAskedAgain: Bool
    var decoder: FrameDecoder
    var state: State = .greeting
    /// The server's state, including the updates that it sent later.
    var offer = PeerState()
    var approach = RefusalTracker.Approach.fetch
    /// The earliest time for the next request.
    var notBefore = Instant.zero
    var hasAsked = false
    /// The server had more than a few versions that were missing here.
    var isFarBehind = false
    /// The server sent a large state that contained nothing new.
    var isCostly = false
    /// The number and size of the chunks fetched.
    var chunks = 0
    var bytes = 0
    /// The frames and bytes received since the last request. A request that got nothing must not be repeated.
    var answers = 0
    var answeredBytes = 0
    /// The versions of the last finished response, until all its chunks have been offered to the apply queue.
    var landed: [ReadRequest.Want] = []
    /// The states of the actors that changed at the server while it responded. Their new versions may have overwritten cells that it
    /// omitted.
    var updates = SortedDictionary<ActorID, ActorState>()
    /// How often the versions in `updates` have been requested.
    var updateRounds = 0

    /// The versions that are in flight to this node.
    var asked: [ReadRequest.Want] {
        switch state {
        case .requesting(let asked, _): asked
        case .greeting, .comparing, .learning, .holding, .receivingSnapshot, .auditing, .finishing: []
        }
    }

    /// True while the session is finding or fetching missing versions.
    var isFetching: Bool {
        switch state {
        case .comparing, .learning, .requesting, .holding, .receivingSnapshot: true
        case .greeting, .auditing, .finishing: false
        }
    }

    /// True while the session could still deliver something.
    var isActive: Bool {
        switch state {
        case .greeting, .comparing, .learning, .requesting, .holding, .receivingSnapshot, .auditing: true
        case .finishing: false
        }
    }
}

/// The state of a sync session that a peer opened with this node.
struct ServedSession: Sendable {
    enum State: Sendable {
        /// The client has not sent its greeting.
        case opened
        /// Waiting for a sketch, either after a sample or of a requested width. No further sample may follow the last one.
        case comparing(isLast: Bool, width: Int? = nil)
        /// No request is outstanding.
        case idle
        /// The store is reading. `overflow` lists the wants that exceeded the limit of one request.
        case reading(overflow: [ReadRequest.Want])
        /// The store is reading rows for an audit.
        case examining
        /// The client has asked for a snapshot, and the store is estimating whether that is worthwhile.
        case estimatingSnapshot
        case sendingSnapshot
    }

    let id: SessionID
    let client: Address
    var heardAt: Instant
    var decoder: FrameDecoder
    var state: State = .opened
    /// The actors that have gained versions since the client last got their state, in ascending order. The ledger's size bounds the list.
    var changedActors: [ActorID] = []

    mutating func changed(_ actor: ActorID) {
        switch state {
        case .opened, .comparing, .sendingSnapshot: break
        case .idle, .reading, .examining, .estimatingSnapshot:
            let index = changedActors.partitioningIndex { $0 >= actor }
            if index == changedActors.count || changedActors[index] != actor { changedActors.insert(actor, at: index) }
        }
    }
}
