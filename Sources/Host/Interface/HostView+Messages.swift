import PatinaStore

/// What a host says about its view, to clients, in its status and in its log.
extension HostView {
    private static let unsyncedEffect = "DNS and the Consul API return errors, and templates wait"

    /// The error for an application's write; nil if `mayWrite`.
    package var writeRefusal: StoreError? {
        guard !mayWrite else { return nil }
        let text = "this host was removed from the cluster, so it accepts no writes: send them to a member"
        return StoreError(StoreErrorDetail(.notPossibleNow), text)
    }

    /// What a host that finds no peer does not do meanwhile; nil if it does everything.
    var restriction: String? {
        guard !isReady else { return mayAnswer ? nil : "until a member responds, \(Self.unsyncedEffect)" }
        let effect = mayAnswer ? "" : ", \(Self.unsyncedEffect)"
        return "until a member responds, /v1/ready returns 503\(effect) (see gossip.strict_readiness)"
    }

    /// The log's lines for a change of the view.
    func messages(since old: HostView) -> [(level: HostOutput.Level, text: String)] {
        let wasComplete = old.isComplete && old.evidence != .noPeers
        let lines: [(applies: Bool, level: HostOutput.Level, text: String)] = [
            (old.mayAnswer && !mayAnswer, .info, "not synced with this cluster yet: \(Self.unsyncedEffect)"),
            (mayServeCatalog && !old.mayServeCatalog && !mayAnswer, .info, "serving services and keys while the other tables catch up"),
            (isComplete && !wasComplete && evidence != .noPeers, .info, "caught up with the cluster"),
            (isReady && !old.isReady && !hasCaughtUp, .info, "no other member was found; continuing with the local data"),
        ]
        return phase == .removed ? [] : lines.filter(\.applies).map { ($0.level, $0.text) }
    }
}
