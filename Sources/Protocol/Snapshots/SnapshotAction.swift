/// What `SnapshotSender` and `SnapshotReceiver` ask `Sync` to do. Sync owns the sessions and carries the actions out in order.
enum SnapshotAction {
    /// Write a frame to a session. This also restarts the session's idle timeout, because the peer was waiting for this node.
    case send(SnapshotFrame, to: SessionID)
    case store(SnapshotTask, SnapshotPurpose)
    case report(SnapshotNotification)
    case reset(SessionID)

    // The receiver's actions on the client session that it uses.

    /// Close the session, and open no other with its server for the given time.
    case finish(SessionID, restFor: Duration)
    /// No snapshot will come on this session: continue to fetch versions.
    case resumeVersions(SessionID)
    /// Open the next session with this member.
    case visit(ActorID)
}

/// Why a `SnapshotTask` was given to the store; it routes the result back to the sender or the receiver.
enum SnapshotPurpose: Hashable, Sendable {
    case assess(SessionID)
    case write(SessionID, attempt: UInt64)
    case install
    case dropTaken
    case estimate(SessionID)
    case make
    case read(SessionID)
    case dropMade
}

extension SnapshotResult {
    /// The reason to report when the result is not the expected one.
    var failure: String { if case .refused(let reason) = self { reason } else { "the store returned an unexpected result" } }
}
