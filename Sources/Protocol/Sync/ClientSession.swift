/// A session that this node opened, to fetch what it lacks.
struct ClientSession: Sendable {
    enum State: Sendable {
        /// We greeted; the server has not answered.
        case greeting
        /// We answered the server's sample, for which a sketch of this width was in order. After the last such answer no sample may come.
        case comparing(width: Int, isLast: Bool)
        /// The server tells what it knows.
        case learning(PeerState, bytes: Int)
        /// A request is out: what it asks, and what is left to ask after it.
        case requesting([ReadRequest.Want], SyncNeeds)
        /// The store has to catch up before the next request.
        case holding(SyncNeeds)
        /// A copy of the database is asked for, or comes, in place of these versions (`CopyTaker`).
        case copying(SyncNeeds)
        /// It has brought everything, and the two sides compare rows.
        case auditing
        /// We finished our side and wait for the server to finish its own.
        case finishing
    }

    let id: SessionID
    let server: MemberRecord
    let openedAt: Instant
    /// When something last arrived.
    var heardAt: Instant
    /// The server was asked a moment ago: what others lacked then, it lacks, too.
    let isAskedAgain: Bool
    var decoder: FrameDecoder
    var state: State = .greeting
    /// What the server has told of its versions, including its news.
    var offer = PeerState()
    var approach = RefusalBook.Approach.fetch
    /// No request before this.
    var notBefore = Instant.zero
    var hasAsked = false
    /// The server had more than a few versions that were missing here.
    var isFarBehind = false
    /// The server had much to tell, and nothing that was missing here.
    var isCostly = false
    /// What it brought.
    var chunks = 0
    var bytes = 0
    /// What arrived since the last request went out; a request without any of it must not be repeated.
    var answers = 0
    var answeredBytes = 0
    /// What the last request asked, once its answer is over and before the queue has been told of all of it.
    var landed: [ReadRequest.Want] = []
    /// What the server came to know while it answered, by actor: what it left out may have been overwritten by that.
    var news = SortedDictionary<ActorID, ActorState>()
    /// How often news was asked for.
    var newsRounds = 0

    /// What is on its way to us.
    var asked: [ReadRequest.Want] {
        switch state {
        case .requesting(let asked, _): asked
        case .greeting, .comparing, .learning, .holding, .copying, .auditing, .finishing: []
        }
    }

    /// True while the session fetches what was found to be missing.
    var isFetching: Bool {
        switch state {
        case .comparing, .learning, .requesting, .holding, .copying: true
        case .greeting, .auditing, .finishing: false
        }
    }

    /// True while the session could still bring something.
    var isActive: Bool {
        switch state {
        case .greeting, .comparing, .learning, .requesting, .holding, .copying, .auditing: true
        case .finishing: false
        }
    }
}

/// A session that a peer opened with this node.
struct ServedSession: Sendable {
    enum State: Sendable {
        /// The client has not greeted.
        case opened
        /// We wait for a sketch: after a sample, or of the width that we asked for. After the last sample no other may follow.
        case comparing(isLast: Bool, width: Int? = nil)
        /// Nothing is asked.
        case idle
        /// The store reads; what is listed did not fit the bound of a request.
        case reading(overflow: [ReadRequest.Want])
        /// The store reads rows for an audit.
        case examining
        /// The client has asked for a copy, and the store has not said yet whether that is worth it.
        case estimatingSnapshot
        case sendingSnapshot
    }

    let id: SessionID
    let client: Address
    var heardAt: Instant
    var decoder: FrameDecoder
    var state: State = .opened
    /// Actors of which we have come to know more since the client was told last, in ascending order; those of the ledger at most.
    var untold: [ActorID] = []

    mutating func changed(_ actor: ActorID) {
        switch state {
        case .opened, .comparing, .sendingSnapshot: break
        case .idle, .reading, .examining, .estimatingSnapshot:
            let index = untold.partitioningIndex { $0 >= actor }
            if index == untold.count || untold[index] != actor { untold.insert(actor, at: index) }
        }
    }
}
