// Standard names for released declarations. Both names of each pair are supported.

/// A version vector with gaps.
public typealias VersionVector = VersionLedger

/// One process run of a member.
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
