/// A noteworthy event that a node reports, for logs, the admin socket, the simulator's checks and tests.
public enum Notice: Hashable, Sendable {
    case memberUp(MemberRecord)
    case memberSuspected(MemberRecord)
    case memberDown(MemberRecord)
    case memberLeft(MemberRecord)
    /// This node refuted a claim that it was suspect or down.
    case refuted(incarnation: UInt64)
    /// The graceful leave requested by `Command.leave` has been sent, and the engine may shut down.
    case left
    /// A version of another actor became complete here.
    case versionApplied(ActorID, version: UInt64)
    /// Input from a peer could not be decoded and was dropped.
    case malformed(from: Address, reason: String)
    case chunkRefused(ChunkID, reason: String)
    case storeFailed(reason: String)
    /// The result of the `ConfirmationRequest` with this number.
    case confirmed(UInt64, ConfirmedVersion)
}
