/// A version of an actor.
public struct ActorVersion: Hashable, Sendable {
    public var actor: ActorID
    public var version: UInt64

    public init(_ actor: ActorID, _ version: UInt64) {
        self.actor = actor
        self.version = version
    }
}
