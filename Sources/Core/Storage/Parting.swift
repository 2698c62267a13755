/// What a node does about a process that runs, or ran, on a copy of its database (`docs/internals/version-numbers.md`, "Clones").
package struct Parting: Hashable, Sendable {
    package enum Step: Hashable, Sendable {
        /// The other one was started earlier: this database takes a new identity, for which its process starts anew.
        case giveUpIdentity
        /// This database keeps the identity, and gives new numbers to what it wrote since the copy.
        case renumber
    }

    package var step: Step
    /// Versions above this one were written since the copy.
    package var floor: UInt64
    /// When the other process was started, in milliseconds since 1970.
    package var copy: UInt64
    /// Where the other one runs under this identity; nil when it has taken another one already.
    package var address: Address?

    package init(step: Step, floor: UInt64, copy: UInt64, address: Address?) {
        self.step = step
        self.floor = floor
        self.copy = copy
        self.address = address
    }
}
