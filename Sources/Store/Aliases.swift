import PatinaCore

// Aliases in standard terminology for public declarations of this module. The original names are released API, so both stay supported.

/// Produces a backup as a stream of pieces.
public typealias BackupSource = SnapshotSource
/// Collects and verifies the pieces of a streamed backup.
public typealias BackupSink = SnapshotSink
/// The size and checksum at the start of a streamed backup.
public typealias BackupHeader = SnapshotHeader
/// Lets a long merge yield to local transactions.
public typealias MergeYielding = MergeCourtesy
/// The result of one step of background schema work.
public typealias SchemaWorkResult = StoreUpkeep
/// Read-only inspection of a database file.
public typealias DatabaseInspection = DatabaseLook

extension Store {
    /// The same as `partingPause`.
    public static var cloneResolutionRetryDelay: Duration { partingPause }

    /// The same as `life`.
    public var processRun: MemberLife { life }

    /// The same as `courtesy`.
    public var yielding: MergeYielding {
        get { courtesy }
        set { courtesy = newValue }
    }

    /// The same as `waitingVersions`.
    public var deferredVersions: Int { waitingVersions }
    /// The same as `waitingBytes`.
    public var deferredBytes: Int { waitingBytes }
    /// The same as `waitingReason`.
    public var deferralReason: String? { waitingReason }

    /// The same as `needsUpkeep`.
    public var needsSchemaWork: Bool { needsUpkeep }
    /// The same as `upkeep()`.
    public func performSchemaWork() throws(StoreError) -> SchemaWorkResult { try upkeep() }

    /// The same as `foldClocks()`.
    public func flushClocks() throws(StoreError) { try foldClocks() }

    /// The same as `lookAfterFile()`.
    public func checkFiles() { lookAfterFile() }
}

extension StoreOptions {
    /// The same as `unfoldedClocks`.
    public var unflushedClocks: Int {
        get { unfoldedClocks }
        set { unfoldedClocks = newValue }
    }
}

extension MergeCourtesy {
    /// The same as `hasGivenWay`.
    public var hasYielded: Bool { hasGivenWay }
}

extension CommitFeed {
    /// The same as `follow(_:)`.
    public func subscribe(to tables: [String]) { follow(tables) }
}
