import PatinaCore

/// The numbers of our own versions, none of which is ever given out twice (`docs/internals/version-numbers.md`).
///
/// `heard` is the highest version of ours that the ledger has; `wall` the time in nanoseconds since 1970.
struct VersionNumbers {
    private let actor: ActorID
    private let generation: UInt64
    /// Numbers up to this one are used up, or may be.
    private var floor: UInt64
    /// Numbers up to this one may be given out.
    private(set) var reserved: UInt64
    /// The number that the transaction at hand, or the last one, was given.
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

    /// The number of the next own version. Above every one that we know of ourselves, far above one that others told us, and within what is
    /// reserved.
    ///
    /// Called in a write transaction, right before its COMMIT. Costs a comparison; once in `VersionReservation.block` versions a small
    /// synced write. Throws when that fails.
    mutating func next(heard: UInt64, wall: @autoclosure () -> Int64) throws(StoreError) -> UInt64 {
        let version = try upcoming(heard: heard, wall: wall())
        try reserve(version)
        lastTaken = version
        return version
    }

    /// What `next` gives within the same transaction. The number is not used up.
    @inline(__always)
    mutating func upcoming(heard: UInt64, wall: @autoclosure () -> Int64) throws(StoreError) -> UInt64 {
        if heard > max(floor, lastTaken) {
            // Peers have a version of ours that is new to us. Whoever made it may be a copy of this database that still runs, and goes on
            // from there, too.
            floor = VersionPlan.leap(from: heard, actor: actor, generation: generation, wall: wall())
        }
        let version = max(floor, heard) + 1
        guard version <= Bookkeeping.lastVersion else { throw .tooLarge(message: "the actor's version numbers are used up") }
        return version
    }

    /// Sees to it that no later process gives out `version` or one below it.
    private mutating func reserve(_ version: UInt64) throws(StoreError) {
        guard version > reserved, let reservation else { return }
        let raised = version + VersionReservation.block - 1
        try reservation.write(VersionReservation(actor: actor, generation: generation, versions: raised))
        reserved = raised
    }

    /// Goes on far above every number that this database or a copy of it can have used. Holds for later processes, too, whether or not this
    /// one writes anything.
    mutating func leap(heard: UInt64, wall: Int64) throws(StoreError) {
        floor = VersionPlan.leap(from: max(floor, heard), actor: actor, generation: generation, wall: wall)
        try reserve(floor)
    }

    /// The highest version of `actor` that is taken from peers. Half of our own numbers are left to us, whatever a peer says that we wrote.
    func accepted(of actor: ActorID) -> UInt64 {
        actor == self.actor ? max(reserved, Bookkeeping.lastVersion / 2) : Bookkeeping.lastVersion
    }

    /// A COMMIT has failed. Its frames may be in the log all the same, and come back after a power loss: the number is used up.
    mutating func burn() { floor = max(floor, lastTaken) }

    /// At a clean end nothing is reserved any more that was not given out.
    func release(heard: UInt64) {
        // Best effort: what stays reserved is a gap in the numbers, nothing else.
        try? reservation?.write(VersionReservation(actor: actor, generation: generation, versions: max(floor, heard)))
    }
}
