import PatinaProtocol

/// The `wait` parameter of a transaction (`2`, `all`, `region:1` or `region:all`): how many other nodes must confirm it before the
/// response.
struct DurableWait: Hashable, Sendable {
    /// The default and the maximum for `wait_timeout`.
    static let defaultTimeout: Duration = .seconds(10)
    static let longestTimeout: Duration = .seconds(3_600)

    let wanted: ConfirmationRequest.Wanted
    let isRegional: Bool
    let timeout: Duration

    /// Nil if no confirmation is required.
    init?(_ query: RequestQuery) throws(RequestQuery.Malformed) {
        let timeout = try query.seconds("wait_timeout", upTo: Self.longestTimeout)
        guard let text = query.text("wait") else { return nil }
        isRegional = text.hasPrefix("region:")
        let count = isRegional ? String(text.dropFirst("region:".count)) : text
        if count == "all" {
            wanted = .all
        } else {
            guard let number = Int(count), (0...100_000).contains(number) else {
                throw RequestQuery.Malformed(
                    name: "wait", value: text,
                    expected: "a number of other nodes or all, optionally with the prefix region: to count only this region")
            }
            if number == 0 { return nil }
            wanted = .atLeast(number)
        }
        self.timeout = timeout ?? Self.defaultTimeout
    }

    /// Whether enough nodes have confirmed.
    func isEnough(_ confirmation: ConfirmedVersion) -> Bool {
        switch wanted {
        case .atLeast(let count): confirmation.holders.count >= count
        case .all: confirmation.missing.isEmpty
        }
    }
}

extension RequestQuery {
    /// The `after=actor:version[,actor:version]` parameter of a read: the versions that it must see. Empty if absent.
    func seenVersions() throws(Malformed) -> [ActorVersion] {
        guard let text = text("after") else { return [] }
        var versions: [ActorVersion] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let halves = part.split(separator: ":", omittingEmptySubsequences: false)
            guard halves.count == 2, let actor = ActorID(String(halves[0])), let version = UInt64(halves[1]), versions.count < 64 else {
                throw Malformed(
                    name: "after", value: text,
                    expected: "up to 64 comma-separated ACTOR:VERSION pairs, from the actor_id and version of transaction responses")
            }
            versions.append(ActorVersion(actor, version))
        }
        return versions
    }
}
