/// The versions that a node lacks and can still get. Deferred versions do not count.
package enum ExpectedVersions: Sendable {
    case nothing
    /// Only versions that its store has withheld or refused.
    case seen
    case unseen
}
