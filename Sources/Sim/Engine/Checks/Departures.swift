import PatinaProtocol

/// The check `no-resurrection`: an observer does not revive a member that left or was declared down.
///
/// A member may come up again with the same generation only if its process is still running, or refuted the declaration before it ended. A
/// paused or partitioned process returns unchanged, and its refutation may arrive late.
///
/// The check ignores what an observer forgot through a restart or `forget_down_after`. It also ignores generations that several hosts have
/// used, or that a host reused after losing data.
package struct Departures {
    private struct Key: Hashable {
        let observer: Int
        let processID: Int
        let actor: ActorID
    }

    private struct Gone {
        let generation: UInt64
        /// The incarnation that was declared down. Nil if it is unknown or the member left.
        let incarnation: UInt64?
        let leftGracefully: Bool
        /// The process ID of the member at that time.
        let process: Int?
        /// An operator has had it forgotten, so its own packets may add it again.
        var isForgotten = false
        let at: Instant
    }

    /// The identity under which a process takes part in membership.
    private struct Name: Hashable {
        let actor: ActorID
        let generation: UInt64
    }

    private struct Claimant {
        let machine: Int
        var process: Int
        /// The highest incarnation with which it has refuted a suspicion.
        var incarnation: UInt64 = 0
        /// True if several processes may have used this identity.
        var isAmbiguous = false
        var endedAt: Instant?
        var hasLostData = false
    }

    /// How long the packets of a process that has ended may still be on their way.
    private static let flightTime = Duration.seconds(10)

    private var gone: [Key: Gone] = [:]
    private var claimants: [Name: Claimant] = [:]

    private let forgetTime: Duration?

    /// - Parameter forgetTime: how long observers remember a member that is down; nil means for ever.
    package init(forgetTime: Duration? = nil) { self.forgetTime = forgetTime }

    /// Records that a process uses a generation, or refuted a suspicion under it.
    ///
    /// - Parameter hasLostData: the host may have forgotten that it used this generation before.
    package mutating func speaks(
        _ actor: ActorID, generation: UInt64, incarnation: UInt64 = 0, machine: Int, process: Int, hasLostData: Bool = false
    ) {
        let name = Name(actor: actor, generation: generation)
        var claimant = claimants[name] ?? Claimant(machine: machine, process: process)
        if claimant.machine != machine || claimant.process != process && hasLostData { claimant.isAmbiguous = true }
        (claimant.process, claimant.endedAt, claimant.hasLostData) = (process, nil, hasLostData)
        claimant.incarnation = max(claimant.incarnation, incarnation)
        claimants[name] = claimant
    }

    package mutating func ends(_ actor: ActorID, generation: UInt64, at now: Instant) {
        claimants[Name(actor: actor, generation: generation)]?.endedAt = now
    }

    /// - Parameter incarnation: the incarnation that was declared down, or nil if the observer has newer information.
    package mutating func declaredDown(_ record: MemberRecord, incarnation: UInt64?, at observer: Int, processID: Int, now: Instant = .zero)
    {
        depart(record, incarnation: incarnation, leftGracefully: false, at: observer, processID: processID, now: now)
    }

    package mutating func left(_ record: MemberRecord, at observer: Int, processID: Int, now: Instant = .zero) {
        depart(record, incarnation: nil, leftGracefully: true, at: observer, processID: processID, now: now)
    }

    package mutating func forgot(_ actor: ActorID, at observer: Int, processID: Int) {
        gone[Key(observer: observer, processID: processID, actor: actor)]?.isForgotten = true
    }

    private mutating func depart(
        _ record: MemberRecord, incarnation: UInt64?, leftGracefully: Bool, at observer: Int, processID: Int, now: Instant
    ) {
        let key = Key(observer: observer, processID: processID, actor: record.actor)
        if let known = gone[key], known.generation > record.generation { return }
        let claimant = claimants[Name(actor: record.actor, generation: record.generation)]
        gone[key] = Gone(
            generation: record.generation, incarnation: incarnation, leftGracefully: leftGracefully, process: claimant?.process,
            at: now)
    }

    /// True if a member that comes up should have stayed down.
    ///
    /// - Parameters:
    ///   - incarnation: the incarnation with which it comes up.
    ///   - running: the process that runs on its host, if any. Both are evaluated only when needed.
    package func isResurrection(
        _ record: MemberRecord, incarnation: @autoclosure () -> UInt64?, running: @autoclosure () -> Int?, at observer: Int, processID: Int,
        now: Instant = .zero
    ) -> Bool {
        guard let gone = gone[Key(observer: observer, processID: processID, actor: record.actor)] else { return false }
        // It then believes a returning host that still lists the member.
        if let forgetTime, now - gone.at >= forgetTime { return false }
        let claimant = claimants[Name(actor: record.actor, generation: record.generation)]
        // A host whose disk was rolled back runs with an earlier generation, and an observer that has forgotten it knows no later one.
        if gone.isForgotten, let claimant, claimant.hasLostData, running() == claimant.process { return false }
        guard record.generation == gone.generation else { return record.generation < gone.generation }
        guard let claimant, !claimant.isAmbiguous else { return false }
        let isInFlight = claimant.endedAt.map { now - $0 <= Self.flightTime } ?? false
        if gone.isForgotten, isInFlight || running() == claimant.process { return false }
        guard !gone.leftGracefully, claimant.process == gone.process else { return true }
        guard running() != claimant.process, let incarnation = incarnation() else { return false }
        return incarnation > claimant.incarnation || incarnation <= gone.incarnation ?? 0
    }
}
