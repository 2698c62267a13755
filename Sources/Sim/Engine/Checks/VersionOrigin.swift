import PatinaProtocol

/// The check `no-version-from-nowhere`: no node knows a version of an actor that is higher than that actor's stores have ever had.
///
/// This is the weakest form of causality, since an actor's versions may arrive in any order. Versions from before a restore or a change of
/// actor ID count. Actors without an open store are skipped. `converged` and `no-acked-write-lost` check the content of versions.
package struct VersionOrigin {
    /// Each actor's highest version when one of its stores closed or gave up the actor ID. A store loses versions only at those times.
    private var highest: [ActorID: UInt64] = [:]

    package init() {}

    /// Records an actor's highest version before its store may lose it.
    package mutating func note(_ actor: ActorID, _ head: UInt64) { highest[actor] = max(highest[actor] ?? 0, head) }

    /// - Parameter open: the actor of each open store and its highest own version. Clones share an actor.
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
