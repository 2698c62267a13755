/// What giving or taking a copy asks of a store (`docs/internals/snapshot-transfer.md`). A store keeps one copy that it has made, and one
/// that it is given.
///
/// Whatever goes wrong short of a broken storage is answered with `CopyResult.refused`.
package enum CopyTask: Hashable, Sendable {
    /// Taker: could a copy be installed here? The answer is `facts`.
    case assess
    /// Taker: the next bytes of the copy, behind those before; a new copy begins at 0. The answer is `done`.
    case write(offset: UInt64, [UInt8])
    /// Taker: put the copy in place of the rows, keeping whatever it lacks, and drop it. The answer is `installed`.
    case install
    /// Taker: drop what has come. The answer is `done`.
    case dropTaken
    /// Giver: could a copy be made here, and how much of the database are these versions? The answer is `facts`.
    case estimate([ReadRequest.Want])
    /// Giver: make some more of the copy, or the beginning of a new one. The answer is `made`.
    case make(isFirst: Bool)
    /// Giver: bytes that were made; those before `keepingFrom` will not be read again. The answer is `piece`.
    case read(offset: UInt64, count: Int, keepingFrom: UInt64 = 0)
    /// Giver: drop what was made. The answer is `done`.
    case dropMade

    /// What is kept of a copy that is made in step with its taker: a window behind, one ahead, and some blocks of the usual size.
    package static let bytesInStep = (2 * CopyLimits.window + 8) * CopyLimits.pieceBytes.upperBound

    /// Tasks of a taker are for the writer, in their order. Those of a giver only read, and come one at a time.
    package var isOfTaker: Bool {
        switch self {
        case .assess, .write, .install, .dropTaken: true
        case .estimate, .make, .read, .dropMade: false
        }
    }
}

/// What a store says of its database, for the decision about a copy.
package struct CopyFacts: Hashable, Sendable {
    /// Of the replicated tables: a copy fits where it is equal.
    package var shape: UInt64
    /// Bytes that are free on its disk.
    package var room: UInt64
    package var databaseBytes: UInt64 = 0
    /// What the versions that were asked about have written, and all versions of which something is left; in cells.
    package var wantedCells: UInt64 = 0
    package var allCells: UInt64 = 0

    package init(shape: UInt64, room: UInt64) {
        self.shape = shape
        self.room = room
    }

    /// Whether a copy is cheaper than those versions. It moves every cell, at about half of what a cell costs in a version.
    ///
    /// - Parameter least: bytes of versions below which nothing is worth a copy.
    package func isWorthCopy(least: Int) -> Bool {
        guard allCells > 0, wantedCells >= allCells - allCells / 2 else { return false }
        let wantedBytes = allCells.dividingFullWidth(databaseBytes.multipliedFullWidth(by: min(wantedCells, allCells))).quotient
        return wantedBytes >= UInt64(clamping: least)
    }
}

/// What has come of a `CopyTask`.
package enum CopyResult: Hashable, Sendable {
    case done
    case facts(CopyFacts)
    /// So many bytes of the copy are there by now. It is urgent when the snapshot that it reads has let the write-ahead log grow long.
    case made(bytes: UInt64, isWhole: Bool, isUrgent: Bool = false)
    case piece([UInt8])
    /// For the node's ledger.
    case installed([LedgerChange])
    /// Nothing has changed in the database, and why.
    case refused(String)
}

/// Every bound of copies, by name.
package enum CopyLimits {
    /// Bytes of a piece.
    package static let pieceBytes = (1 << 10)...(256 << 10)
    /// Pieces that are on their way, or wait for the taker's disk.
    package static let window = 16
    /// Ranges of lacking versions that a giver is told.
    package static let wants = 16_384
    /// Nodes that a giver serves at a time; they share one copy.
    package static let takers = 2
    /// A copy is given to further nodes for so long after it was begun. No other one is made while it is kept.
    package static let freshness = Duration.seconds(60)
    /// Bytes of a copy that are made whatever its taker does: so many times `SyncConfiguration.copyBytes`, and so many at most.
    package static let sharedFactor: UInt64 = 32
    package static let sharedBytes: UInt64 = 256 << 20
    /// Making waits for a taker that has had so many bytes for each second after the first few. That bounds how long a snapshot is held.
    package static let leastPace: UInt64 = 32 << 20
    package static let headStart = Duration.seconds(10)
    /// A copy of which nothing was read for so long is dropped. Longer than a taker tries to resume.
    package static let keeping = Duration.seconds(90)
    /// A transfer that has brought no piece for so long is given up.
    package static let stall = Duration.seconds(60)
    /// Until a copy is thought of again: after a no or a transfer that failed, and after one that came and could not be installed.
    package static let pause = Duration.seconds(60)
    package static let longPause = Duration.seconds(3_600)
    /// In place of `pause` where a giver was busy: one that gives in step is free as soon as its taker is through.
    package static let busyPause = Duration.seconds(5)
    /// Nearer members that a taker tries before it asks the one that it is talking to.
    package static let detours = 3
    /// Times the size of the giver's database that must be free: at the taker for the copy, the log and the rows.
    package static let takerRoom: UInt64 = 3
    package static let giverRoom: UInt64 = 2
}
