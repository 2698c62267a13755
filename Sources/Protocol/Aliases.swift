// Aliases in standard terminology for public declarations of this module. The original names are released API, so both stay supported.

extension Membership {
    /// Another process that is using this node's actor ID.
    public typealias Clone = Twin

    /// The same as `twin`.
    public var clone: Clone? { twin }

    /// The same as `copies`.
    public var formerClones: [FormerIdentity] { copies }
}

extension Node {
    /// The same as `isLevel`.
    public var isCaughtUp: Bool { isLevel }

    /// The same as `twin`.
    public var clone: Membership.Clone? { twin }

    /// The same as `copies`.
    public var formerClones: [FormerIdentity] { copies }

    /// The same as `stranger`.
    public var foreignNode: Address? { stranger }
}

extension ConfirmationRequest {
    /// The same as `init(number:version:wanted:isRegional:patience:)`.
    public init(number: UInt64, version: UInt64, wanted: Wanted, isRegional: Bool = false, timeout: Duration) {
        self.init(number: number, version: version, wanted: wanted, isRegional: isRegional, patience: timeout)
    }

    /// The same as `patience`.
    public var timeout: Duration {
        get { patience }
        set { patience = newValue }
    }
}

extension SyncConfiguration {
    /// The same as `copyBytes`.
    public var snapshotBytes: Int {
        get { copyBytes }
        set { copyBytes = newValue }
    }
}
