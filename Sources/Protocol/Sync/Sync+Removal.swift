/// Keeps removed hosts out of sync.
extension Sync {
    /// Adopts the node's removals, and aborts the sessions with the hosts that they bar.
    ///
    /// - Parameter isEveryone: this node has been removed, so no session may continue.
    mutating func exclude(_ removals: HostRemovals, isEveryone: Bool, now: Instant, into outputs: inout [Output]) {
        self.removals = removals
        let clients = own.filter { isEveryone || removals.barring($0.server.actor) != nil }.map(\.id)
        let servers = served.filter { isEveryone || $0.actor.flatMap { removals.barring($0) } != nil }.map(\.id)
        for id in clients + servers { reset(id, now: now, into: &outputs) }
        if let session = builtIns?.session, isEveryone || removals.barring(session.server.actor) != nil {
            reset(session.id, now: now, into: &outputs)
        }
    }
}

extension PeerState {
    /// Turns the unfinished versions of removed actors into gaps. Otherwise nodes would fetch from each other the pieces that they discard.
    mutating func ignorePieces(of removals: HostRemovals) {
        for index in actors.indices where !actors[index].partials.isEmpty && removals.names(actors[index].actor) {
            for partial in actors[index].partials where !partial.missing.isEmpty { actors[index].gaps.insert(partial.version) }
            actors[index].partials.removeAll { !$0.missing.isEmpty }
        }
    }
}
