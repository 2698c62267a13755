/// What a node is asked for beside its events, as `News` are what it says beside its effects.
///
/// Programs switch over all kinds of `Event`, so those stay as they are. This type is the one that grows: its kinds are known within the
/// package only.
package enum Errand: Hashable, Sendable {
    /// Compare all rows with those of other members, now; `NodeStatus.audit` tells what comes of it.
    case audit
    /// Others reach this node at another address from now on: tell them, and join again from there.
    case move(to: Address)
    /// Made by `report(_:lags:)`. As bytes, so that an event log has exactly what the node was given.
    case condition([UInt8])
    /// Somebody looks at how long writes take to get to other members: ask them, unless that was done a moment ago.
    case askForLags
    /// `Timer.conditionsDue` has passed.
    case passOnConditions
}
