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
    /// The `after` parameter of a read: what it must see. Empty if absent.
    func position() throws(Malformed) -> ReadPosition {
        guard let text = text("after") else { return ReadPosition() }
        guard let position = ReadPosition(text) else {
            throw Malformed(
                name: "after", value: text,
                expected: "up to \(ReadPosition.entryLimit) comma-separated ACTOR:VERSION pairs, from the actor_id and version of "
                    + "transaction responses, or the position of a response without a version")
        }
        return position
    }
}
