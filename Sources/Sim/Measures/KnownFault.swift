/// A fault of Patina that the checks find, and that is not fixed yet. It fails a run unless `checks.accept_known_faults` is set.
///
/// Each one is recognised where its check fails, by a condition that is as narrow as possible. Delete it with its fix. This is no enum,
/// because the list may be empty.
package struct KnownFault: Hashable, Sendable {
    package let rawValue: String

    package static let allCases: [KnownFault] = []
}
