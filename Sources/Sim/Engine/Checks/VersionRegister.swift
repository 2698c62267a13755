import PatinaProtocol

/// An independent record of the version numbers given to transactions, for the check `never = "version-reused"`.
///
/// Two acknowledged transactions with the same actor and version are a violation, even if they wrote the same data or the disk lost data in
/// between. Failed commits do not count. A host and its clone may use the same number until they meet, so each is checked separately.
package struct VersionRegister {
    private struct Key: Hashable {
        let actor: ActorID
        let version: UInt64
    }

    /// When and on which machine each version number was used. It is never iterated, so its order cannot affect a run.
    private var given: [Key: (at: Instant, machine: Int)] = [:]

    /// Records a transaction. Returns a description if its version number was used before.
    ///
    /// - Parameter isShared: a host and its clone have both had this actor ID.
    package mutating func record(_ actor: ActorID, _ version: UInt64, by machine: Int, isShared: Bool, at now: Instant) -> String? {
        guard let earlier = given.updateValue((now, machine), forKey: Key(actor: actor, version: version)) else { return nil }
        if isShared, earlier.machine != machine { return nil }
        return "\(actor)/\(version) was already assigned to a transaction at \(earlier.at)"
    }
}
