/// What the world may want to know of a node: for logs, the admin socket, checkers and tests.
public enum Notice: Hashable, Sendable {
    case memberUp(MemberRecord)
    case memberSuspected(MemberRecord)
    case memberDown(MemberRecord)
    case memberLeft(MemberRecord)
    /// We were declared down, or suspected, and said otherwise.
    case refuted(incarnation: UInt64)
    /// The farewell of `Command.leave` is on its way; the engine may close.
    case left
    /// A version of another actor became complete here.
    case versionApplied(ActorID, version: UInt64)
    /// Input from a peer was not understood and was dropped.
    case malformed(from: Address, reason: String)
    case chunkRefused(ChunkID, reason: String)
    case storeFailed(reason: String)
    /// The answer to the `ConfirmationRequest` with this number.
    case confirmed(UInt64, ConfirmedVersion)
}
