/// Accessors for one entry of a `ReadRequest`, which names versions that a peer has requested.
extension ReadRequest.Want {
    var actor: ActorID {
        switch self {
        case .versions(let actor, _), .sequences(let actor, _, _): actor
        }
    }

    /// The versions that the want covers.
    var versions: ClosedRange<UInt64> {
        switch self {
        case .versions(_, let versions): versions
        case .sequences(_, let version, _): version...version
        }
    }
}
