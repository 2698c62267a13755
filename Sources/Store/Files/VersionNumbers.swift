import PatinaCore

/// Allocates the numbers of local versions, and never uses one twice (`docs/internals/storage.md`).
///
/// In all methods, `heard` is the highest local version in the ledger, and `wall` is the time in nanoseconds since 1970.
struct VersionNumbers {
    private let actor: ActorID
    private let generation: UInt64
    /// Numbers up to this one may have been used.
    private var floor: UInt64
    /// Numbers up to this one may be allocated.
    private(set) var reserved: UInt64
    /// The number of the current or last transaction.
    private var lastTaken: UInt64 = 0
    /// Nil for a database in memory.
    let reservation: ReservationFile?

    init(actor: ActorID, generation: UInt64, floor: UInt64, reserved: UInt64, reservation: ReservationFile?) {
        self.actor = actor
        self.generation = generation
        self.floor = floor
        self.reserved = reserved
        self.reservation = reservation
    }

    /// Allocates the next version number. It is above every known local version, far above one that only peers knew, and reserved.
    ///
    /// It is called right before COMMIT. It usually costs one comparison, and a small synced write once in `VersionReservation.block`
    /// versions.
    mutating func next(heard: UInt64, wall: @autoclosure () -> Int64) throws(StoreError) -> UInt64 {
        let version = try upcoming(heard: heard, wall: wall())
        try reserve(version)
        lastTaken = version
        return version
    }

    /// The number that `next` will return in this transaction, without allocating it.
    @inline(__always)
    mutating func upcoming(heard: UInt64, wall: @autoclosure () -> Int64) throws(StoreError) -> UInt64 {
        if heard > max(floor, lastTaken) {
            // Peers have a version of this actor that this database did not write. A running clone may have written it, and would continue
            // from there.
            floor = VersionPlan.leap(from: heard, actor: actor, generation: generation, wall: wall())
        }
        let version = max(floor, heard) + 1
        guard version <= Bookkeeping.lastVersion else { throw .tooLarge(message: "the actor's version numbers are used up") }
        return version
    }

    /// Ensures that no later process allocates `version` or a lower number.
    private mutating func reserve(_ version: UInt64) throws(StoreError) {
        guard version > reserved, let reservation else { return }
        let raised = version + VersionReservation.block - 1
        try reservation.write(VersionReservation(actor: actor, generation: generation, versions: raised))
        reserved = raised
    }

    /// Jumps far above every number that this database or a clone can have used. The jump is durable, even if no version follows.
    mutating func leap(heard: UInt64, wall: Int64) throws(StoreError) {
        floor = VersionPlan.leap(from: max(floor, heard), actor: actor, generation: generation, wall: wall)
        try reserve(floor)
    }

    /// The highest version of `actor` that is accepted from peers. Half of the local actor's numbers stay available, whatever peers claim.
    func accepted(of actor: ActorID) -> UInt64 {
        actor == self.actor ? max(reserved, Bookkeeping.lastVersion / 2) : Bookkeeping.lastVersion
    }

    /// Called after a failed COMMIT. Its frames may be in the WAL and reappear after a power loss, so its number must not be reused.
    mutating func burn() { floor = max(floor, lastTaken) }

    /// Releases the unused part of the reservation at a clean shutdown.
    func release(heard: UInt64) {
        // Errors are ignored, because an unused reservation only leaves a gap in the numbers.
        try? reservation?.write(VersionReservation(actor: actor, generation: generation, versions: max(floor, heard)))
    }
}
