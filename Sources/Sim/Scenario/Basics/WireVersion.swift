/// The wire format version of a simulated process, for testing mixed-version clusters.
package enum WireVersion: String, CaseIterable, Sendable {
    /// An older release with the same format, but without member attributes.
    case earlier
    /// This build's version.
    case own = "1.0"
    /// A newer release with the same format, which sends fields and kinds that this build does not know.
    case laterMinor = "1.1"
    /// An incompatible format. It cannot read 1.x, and 1.x cannot read it.
    case otherMajor = "2.0"
}
