/// One step of a snapshot transfer for the store (`docs/internals/anti-entropy.md`). A store keeps at most one outgoing and one
/// incoming snapshot.
///
/// Any problem short of a storage failure is reported as `SnapshotResult.refused`.
package enum SnapshotTask: Hashable, Sendable {
    /// Receiver: checks whether a snapshot could be installed. The result is `facts`.
    case assess
    /// Receiver: appends bytes to the incoming snapshot. Offset 0 starts a new one. The result is `done`.
    case write(offset: UInt64, [UInt8])
    /// Receiver: replaces the rows with the incoming snapshot, keeps the local data that it lacks, and deletes it. The result is
    /// `installed`.
    case install
    /// Receiver: deletes the incoming snapshot. The result is `done`.
    case dropTaken
    /// Sender: checks whether a snapshot could be made, and how much of the database these versions are. The result is `facts`.
    case estimate([ReadRequest.Want])
    /// Sender: produces the next part of the outgoing snapshot, or starts a new one. The result is `made`.
    case make(isFirst: Bool)
    /// Sender: reads from the outgoing snapshot. Bytes before `keepingFrom` will not be read again. The result is `piece`.
    case read(offset: UInt64, count: Int, keepingFrom: UInt64 = 0)
    /// Sender: deletes the outgoing snapshot. The result is `done`.
    case dropMade

    /// The buffer for a snapshot that is produced in step with its receiver: one window behind, one ahead, and a few ordinary blocks.
    package static let bytesInStep = (2 * SnapshotLimits.window + 8) * SnapshotLimits.pieceBytes.upperBound

    /// A receiver's tasks run on the writer, in order. A sender's tasks only read, and come one at a time.
    package var isForReceiver: Bool {
        switch self {
        case .assess, .write, .install, .dropTaken: true
        case .estimate, .make, .read, .dropMade: false
        }
    }
}

/// What a store reports about its database, so that sync can decide whether a snapshot transfer is possible and worthwhile.
package struct SnapshotEstimate: Hashable, Sendable {
    /// A hash of the replicated tables' schema. A snapshot can be installed only where it is equal.
    package var shape: UInt64
    /// Hashes that allow for built-in tables which only one side has. A sender accepts these too, and a receiver asks with each in turn.
    package var otherShapes: [UInt64] = []
    /// The free disk space in bytes.
    package var freeSpace: UInt64
    package var databaseBytes: UInt64 = 0
    /// The number of cells written by the requested versions, and by all versions that still have data.
    package var wantedCells: UInt64 = 0
    package var allCells: UInt64 = 0

    package init(shape: UInt64, freeSpace: UInt64) {
        self.shape = shape
        self.freeSpace = freeSpace
    }

    /// Whether a snapshot is cheaper than the requested versions. It transfers every cell, at about half the cost per cell.
    ///
    /// - Parameter least: the size of the versions below which a snapshot is never worthwhile.
    package func isWorthwhile(least: Int) -> Bool {
        guard allCells > 0, wantedCells >= allCells - allCells / 2 else { return false }
        let wantedBytes = allCells.dividingFullWidth(databaseBytes.multipliedFullWidth(by: min(wantedCells, allCells))).quotient
        return wantedBytes >= UInt64(clamping: least)
    }
}

/// The store's result for a `SnapshotTask`.
package enum SnapshotResult: Hashable, Sendable {
    case done
    case facts(SnapshotEstimate)
    /// The size of the snapshot so far. `isUrgent` means that its read transaction has let the WAL grow long.
    case made(bytes: UInt64, isWhole: Bool, isUrgent: Bool = false)
    case piece([UInt8])
    /// The changes for the node's ledger.
    case installed([LedgerChange])
    /// The task was refused for this reason, and the database is unchanged.
    case refused(String)
}

/// The limits and timeouts of snapshot transfers.
package enum SnapshotLimits {
    /// The allowed sizes of a piece.
    package static let pieceBytes = (1 << 10)...(256 << 10)
    /// The maximum number of pieces that are in flight or waiting for the receiver's disk.
    package static let window = 16
    /// The maximum number of missing version ranges in a request.
    package static let wants = 16_384
    /// The maximum number of concurrent receivers. They share one snapshot.
    package static let receivers = 2
    /// How long after its start a snapshot is offered to further receivers. No other snapshot is made while it is kept.
    package static let freshness = Duration.seconds(60)
    /// The sender produces `sharedFactor` times `SyncConfiguration.copyBytes`, at most `sharedBytes`, without waiting for the receiver.
    package static let sharedFactor: UInt64 = 32
    package static let sharedBytes: UInt64 = 256 << 20
    /// The sender waits only for a receiver that takes this many bytes per second after `headStart`. This bounds how long the read
    /// transaction stays open.
    package static let leastPace: UInt64 = 32 << 20
    package static let headStart = Duration.seconds(10)
    /// A snapshot that has not been read for this long is deleted. This is longer than a receiver tries to resume.
    package static let keeping = Duration.seconds(90)
    /// A transfer without a new piece for this long is abandoned.
    package static let stall = Duration.seconds(60)
    /// The pause before the next attempt: `pause` after a declined or failed transfer, `longPause` after a failed install.
    package static let pause = Duration.seconds(60)
    package static let longPause = Duration.seconds(3_600)
    /// Replaces `pause` if a sender was busy, because a sender that works in step is free as soon as its receiver has finished.
    package static let busyPause = Duration.seconds(5)
    /// A link is thin if it needs longer than this for `SyncConfiguration.copyBytes`. A session then switches to a snapshot only if it has
    /// more than `thinLinkFactor` times as many versions left as it has fetched.
    package static let thinLinkSeconds = 16
    package static let thinLinkFactor = 8
    /// The number of nearer members that a receiver tries before it asks its current sync server.
    package static let detours = 3
    /// The free space required, as a multiple of the sender's database size. The receiver needs it for the snapshot, the WAL and the rows.
    package static let receiverSpaceFactor: UInt64 = 3
    package static let senderSpaceFactor: UInt64 = 2
}
