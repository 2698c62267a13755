/// Identifies one transaction in the cluster: the actor that wrote it, and its version number.
public struct ActorVersion: Hashable, Sendable {
    public var actor: ActorID
    public var version: UInt64

    public init(_ actor: ActorID, _ version: UInt64) {
        self.actor = actor
        self.version = version
    }
}
