/// An input to a node. Events are plain values, named in the past tense, so they can be logged, replayed and compared.
public enum Event: Hashable, Sendable {
    /// The first event of a node's run.
    case started
    /// An unreliable datagram arrived. `from` is the transport's remote address: a hint for logs, not an identity.
    case datagramReceived(from: Address, bytes: [UInt8])
    /// A whole message arrived.
    case messageReceived(from: Address, bytes: [UInt8])
    /// A peer opened a sync session with us.
    case sessionOpened(SessionID, from: Address)
    /// The next bytes of a session. The stream may be split at any point.
    case sessionReceived(SessionID, bytes: [UInt8])
    /// The peer has closed its direction of the session.
    case sessionFinished(SessionID)
    /// The session was reset or refused, or its connection was lost. Undelivered data will never arrive.
    case sessionLost(SessionID)
    /// The transport gave up on the connection to a peer. Messages in flight are lost.
    case peerLost(Address)
    /// The bootstrap names resolved to these addresses.
    case bootstrapResolved([Address])
    case deadlinePassed(Timer)
    /// A local transaction committed. The chunks form one complete version.
    case transactionCommitted([Chunk])
    case stored(StoreToken, StoreResult)
    /// The store made changes in the background (`Store.upkeep`), for example by merging deferred versions.
    case storeChanged([LedgerChange])
    case commanded(Command)
}

/// A request to a node from an operator or from the process that runs it.
public enum Command: Hashable, Sendable {
    /// Leave the cluster gracefully. The node reports `Notice.left` once the messages are sent.
    case leave
    /// Take a new generation and join again through the bootstrap addresses.
    case rejoin
    /// Find out which members have stored one of this node's versions. The result is `Notice.confirmed`.
    indirect case confirm(ConfirmationRequest)
}
