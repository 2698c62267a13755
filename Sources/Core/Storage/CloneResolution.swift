/// What a node's store must do when another process runs, or ran, on a clone of its database and so shares its actor ID
/// (`Sources/Store/storage-format.md`).
package struct CloneResolution: Hashable, Sendable {
    package enum Step: Hashable, Sendable {
        /// The other process started first: this database takes a new actor ID, and its process restarts.
        case giveUpIdentity
        /// This database keeps the actor ID, and renumbers the versions that it wrote after the cloning.
        case renumber
    }

    package var step: Step
    /// Versions above this one were written after the cloning.
    package var floor: UInt64
    /// When the other process was started, in milliseconds since 1970.
    package var copy: UInt64
    /// The address at which the other process uses this actor ID; nil if it has already taken a new one.
    package var address: Address?

    package init(step: Step, floor: UInt64, copy: UInt64, address: Address?) {
        self.step = step
        self.floor = floor
        self.copy = copy
        self.address = address
    }
}
