import PatinaProtocol

/// The checker `no-version-from-nowhere`: causality in its weakest form, since versions of an actor may arrive in any order.
///
/// Verified: nobody knows a version of an actor that is higher than what this actor's own stores have ever had, also when a backup was put
/// back since, or another identity was taken; an actor none of whose stores is open is not asked about. Not verified: the content of the
/// versions; see `converged` and `no-acked-write-lost`.
package struct VersionOrigin {
    /// What each actor had when a store of its was closed, or gave the identity up: only then a store comes to have less.
    private var highest: [ActorID: UInt64] = [:]

    package init() {}

    /// Notes what an actor has, before its store may lose some of it.
    package mutating func note(_ actor: ActorID, _ head: UInt64) { highest[actor] = max(highest[actor] ?? 0, head) }

    /// - Parameter open: the identities of the open stores, and the last version of its own that each has. Copies of a machine share one.
    package func problem(_ ledger: VersionLedger, open: [(host: Int, actor: ActorID, head: UInt64)]) -> String? {
        var heads = highest
        for (_, actor, head) in open { heads[actor] = max(heads[actor] ?? 0, head) }
        for (host, actor, _) in open {
            let known = ledger.head(of: actor)
            let own = heads[actor] ?? 0
            if known > own { return "knows version \(known) of node:\(host), which never had more than \(own)" }
        }
        return nil
    }
}
