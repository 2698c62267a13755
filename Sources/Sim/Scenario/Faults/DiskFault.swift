import PatinaProtocol

/// The ways in which a node's disk can fail or be replaced.
package enum DiskFault: Hashable, Sendable {
    /// The host loses power, and only part of the unsynced data survives.
    ///
    /// With `takesReservation`, the version reservation file is lost too, although it was synced.
    case powerLoss(takesReservation: Bool)
    /// The power fails in the middle of a write, so that only some of its sectors are stored.
    case tornWrite
    /// The host stops, and bits of a file are flipped before it restarts.
    case bitFlip(File, bits: Int)
    /// A fraction of the operations, in parts per million, fails with EIO.
    case errors(Operation, share: UInt32)
    /// No file can grow: ENOSPC.
    case full
    /// Each sync takes this long.
    case slow(sync: ClosedRange<Duration>)
    /// The host restarts with an empty disk, and therefore with a new actor ID.
    case wipe
    /// The host restarts with its database restored from a backup.
    case restoreBackup(Reservation)
    /// The host restarts with a copy of another host's database, including its actor ID.
    case clone(of: Int)

    /// Why live runs do not support these faults. See `FaultKind.notLive`.
    package static let needsOwnDisk =
        "making a real disk fail would need a custom file system and root"

    /// One of the files of a database.
    package enum File: String, Hashable, Sendable, CaseIterable {
        case database, log, reservation

        /// The suffix appended to the database's file name.
        package var suffix: String {
            switch self {
            case .database: ""
            case .log: "-wal"
            case .reservation: ".reservation"
            }
        }
    }

    package enum Operation: String, Hashable, Sendable, CaseIterable { case read, write, sync }

    /// What happens to the version reservation file when a backup is restored.
    package enum Reservation: String, Hashable, Sendable, CaseIterable {
        /// The reservation file is unchanged: only the database file was overwritten.
        case kept
        /// The reservation file is missing: the backup was restored to a new machine.
        case lost
        /// The reservation file is as old as the database: all files were rolled back, as by a disk snapshot.
        case old
    }
}

/// Applies a `DiskFault` to some nodes.
package struct DiskAction: FaultAction {
    package let fault: DiskFault
    /// The affected nodes, in ascending order.
    package let nodes: [Int]
    /// Identifies the `BackupAction` whose backups this fault restores.
    package var mark: UInt64 = 0
    /// If true, a disk that holds the only copy of some data is left unchanged.
    package var losesNothing = false
    /// A restored database gets a new actor ID.
    package var renewsActor = false
    /// A wiped disk gets the database of the machine image.
    package var isImage = false

    package var isClone: Bool { if case .clone = fault { true } else { false } }
}

/// Backs up the disks of some nodes, for a later `restore-backup`.
package struct BackupAction: FaultAction {
    package let nodes: [Int]
    package let mark: UInt64
}

/// Makes another program modify rows of the first workload's table on some nodes, bypassing the store.
package struct ForeignWriteAction: FaultAction {
    package let nodes: [Int]
    package let deletes: Bool
    package let rows: Int
}

extension FaultKey {
    static let loses = FaultKey(
        "loses", .word(["anything", "nothing"]), .word("anything"),
        "`nothing`: only stop the node if it has data that no other running node has")
}

extension FaultKind {
    /// Disk faults. If a scenario has any of them, every node gets a simulated disk.
    package static let disks: [FaultKind] = [
        FaultKind(
            "power-loss", "the machine loses power; all, none or any subset of the unsynced sectors survives",
            keys: [
                .select,
                FaultKey(
                    "reservation", .word(["kept", "lost"]), .word("kept"),
                    "the version reservation file: `kept` as it was synced, or `lost`, so that the node must rely on its clock"),
            ], notLive: DiskFault.needsOwnDisk
        ) { planning in
            let takesReservation = planning.word("reservation") == "lost"
            return planning.whole(DiskAction(fault: .powerLoss(takesReservation: takesReservation), nodes: planning.nodes()))
        },
        FaultKind(
            "torn-write",
            "the power fails during one of the next few writes, which is cut at a sector boundary; the machine stays off until "
                + "the fault ends",
            keys: [.select], notLive: DiskFault.needsOwnDisk
        ) { planning in
            planning.whole(DiskAction(fault: .tornWrite, nodes: planning.nodes()))
        },
        FaultKind(
            "bit-flip", "the machine stops, and random bits of a file are flipped before it restarts",
            keys: [
                .select,
                FaultKey("file", .word(DiskFault.File.allCases.map(\.rawValue)), .word("log"), "`log`, `database` or `reservation`"),
                FaultKey("bits", .count(1...1_000_000), .count(1), "the number of bits"),
            ], engines: [.sim, .live]
        ) { planning in
            let file = DiskFault.File(rawValue: planning.word("file")) ?? .log
            return planning.whole(DiskAction(fault: .bitFlip(file, bits: planning.count("bits")), nodes: planning.nodes()))
        },
        FaultKind(
            "disk-error", "disk operations fail with EIO; the process exits at the first error and restarts a second later",
            keys: [
                .select,
                FaultKey("operation", .word(DiskFault.Operation.allCases.map(\.rawValue)), .word("write"), "`read`, `write` or `sync`"),
                FaultKey("share", .share, .share(1_000_000), "the percentage of operations that fail"),
            ], notLive: DiskFault.needsOwnDisk
        ) { planning in
            let operation = DiskFault.Operation(rawValue: planning.word("operation")) ?? .write
            return planning.whole(DiskAction(fault: .errors(operation, share: planning.share("share")), nodes: planning.nodes()))
        },
        FaultKind(
            "disk-full", "no file can grow: writes fail with ENOSPC, and the node keeps running", keys: [.select],
            notLive: DiskFault.needsOwnDisk
        ) { planning in
            planning.whole(DiskAction(fault: .full, nodes: planning.nodes()))
        },
        FaultKind(
            "slow-disk", "each sync takes a long time, and later writes wait for it",
            keys: [
                .select,
                FaultKey("sync", .durations, .durations(.milliseconds(200)...(.milliseconds(300))), "how long a sync takes; at most 10s"),
            ], notLive: DiskFault.needsOwnDisk
        ) { planning in
            let sync = planning.durations("sync")
            let bounded = min(sync.lowerBound, .seconds(10))...min(sync.upperBound, .seconds(10))
            return planning.whole(DiskAction(fault: .slow(sync: bounded), nodes: planning.nodes()))
        },
        FaultKind(
            "wipe", "the machine restarts with an empty disk, and so with a new actor ID at the same address",
            keys: [.select, .loses], engines: [.sim, .live]
        ) { planning in
            planning.whole(DiskAction(fault: .wipe, nodes: planning.nodes(), losesNothing: planning.word("loses") == "nothing"))
        },
        FaultKind(
            "image", "like `wipe`, but the disk has the empty database of a machine image, which is the same for all its instances",
            keys: [.select, .loses], notLive: "a live run does not set its hosts up with `patina init`"
        ) { planning in
            planning.whole(
                DiskAction(fault: .wipe, nodes: planning.nodes(), losesNothing: planning.word("loses") == "nothing", isImage: true))
        },
        reusedAddress,
        FaultKind(
            "clone", "the machine restarts as a clone of another running machine, with its database and actor ID",
            keys: [
                .select, FaultKey("of", .selector, .selector(.all), "the candidates to clone from, excluding the selected nodes"), .loses,
            ],
            engines: [.sim, .live]
        ) { planning in
            let nodes = planning.nodes()
            let others = planning.nodes("of").filter { !nodes.contains($0) }
            guard let source = planning.random.element(of: others) else { return [] }
            return planning.whole(
                DiskAction(fault: .clone(of: source), nodes: nodes, losesNothing: planning.word("loses") == "nothing"))
        },
        FaultKind(
            "foreign-write", "another program changes rows in the nodes' databases directly, bypassing the guard triggers",
            keys: [
                .select,
                FaultKey("does", .word(["change", "delete"]), .word("change"), "`change` one value in each row, or `delete` the row"),
                FaultKey("rows", .count(1...1_000), .count(1), "the number of rows, chosen separately on each node"),
            ], lasts: false, engines: [.sim, .live]
        ) { planning in
            let deletes = planning.word("does") == "delete"
            return planning.whole(ForeignWriteAction(nodes: planning.nodes(), deletes: deletes, rows: planning.count("rows")))
        },
        FaultKind(
            "restore-backup", "the machine restarts with its database restored from a backup",
            keys: [
                .select, FaultKey("age", .duration, .duration(.seconds(5)), "the age of the backup"),
                FaultKey(
                    "reservation", .word(DiskFault.Reservation.allCases.map(\.rawValue)), .word("kept"),
                    "the version reservation file: `kept`, `lost`, or as `old` as the database, like in a disk snapshot"),
                .loses,
            ], engines: [.sim, .live]
        ) { planning in
            restoration(DiskFault.Reservation(rawValue: planning.word("reservation")) ?? .kept, &planning)
        },
        FaultKind(
            "disk-rollback", "the machine restarts with all of its files rolled back, as by a disk snapshot",
            keys: [.select, FaultKey("age", .duration, .duration(.seconds(5)), "the age of the snapshot"), .loses], engines: [.sim, .live]
        ) { restoration(.old, &$0) },
        FaultKind(
            "restore", "like `restore-backup`, but the database gets a new actor ID, as `patina restore` does by default",
            keys: [.select, FaultKey("age", .duration, .duration(.seconds(5)), "the age of the backup"), .loses],
            notLive: "a live run restores only with `restore-backup`"
        ) { restoration(.kept, renewsActor: true, &$0) },
    ]

    private static func restoration(
        _ reservation: DiskFault.Reservation, renewsActor: Bool = false, _ planning: inout FaultPlanning
    ) -> [TimedAction] {
        let (nodes, mark) = (planning.nodes(), planning.random.next())
        let copied = max(.zero, planning.start - planning.duration("age"))
        let restore = DiskAction(
            fault: .restoreBackup(reservation), nodes: nodes, mark: mark, losesNothing: planning.word("loses") == "nothing",
            renewsActor: renewsActor)
        return [
            TimedAction(start: copied, end: copied, action: BackupAction(nodes: nodes, mark: mark)),
            TimedAction(start: planning.start, end: planning.end, action: restore),
        ]
    }
}
