/// What operators and simulations hear of copies.
package enum CopyNews: Hashable, Sendable {
    /// Bytes begin to come, from `offset` on: above 0 when a transfer is resumed.
    case begun(giver: Address, offset: UInt64, databaseBytes: UInt64)
    case installed(giver: Address, bytes: UInt64)
    /// No copy was begun: versions come as always.
    case declined(reason: String)
    /// One that was begun is given up: the same.
    case abandoned(reason: String)
    /// This node begins to make one for others, or could not.
    case making(databaseBytes: UInt64)
    case notMade(reason: String)
}
