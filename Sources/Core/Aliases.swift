// Aliases in standard terminology for public declarations of this module. The original names are released API, so both stay supported.

/// A version vector with gaps.
public typealias VersionVector = VersionLedger

/// One run of a member's process, from its start to its exit.
public typealias ProcessRun = MemberLife

extension MemberAttributes {
    /// The same as `life`.
    public var processRun: ProcessRun? { life }
}

extension Limits {
    /// The same as `waitingVersions`.
    public var deferredVersions: Int {
        get { waitingVersions }
        set { waitingVersions = newValue }
    }

    /// The same as `waitingBytes`.
    public var deferredBytes: Int {
        get { waitingBytes }
        set { waitingBytes = newValue }
    }
}
