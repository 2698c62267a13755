import PatinaIO
import PatinaProtocol

/// Tracks the requests that wait for versions to arrive here, or to be confirmed by other members. It is confined to the node's loop.
struct VersionWaits {
    /// The maximum number of requests that wait for versions. Further ones fail immediately.
    static let limit = 65_536

    /// The maximum number of open questions for positions. A further one is asked when it is repeated.
    private static let questionLimit = 1_024

    private struct Arrival {
        let versions: VersionSets
        let promise: OneShot<Bool>
    }

    private var arrivals: [Arrival] = []
    private var confirmations: [UInt64: OneShot<ConfirmedVersion>] = [:]
    private var questions: [(number: UInt64, member: ActorID, promise: OneShot<VersionSets>)] = []
    private var nextNumber: UInt64 = 0
    /// The ledger's fingerprint when `arrivals` were last checked.
    private var seen = Fingerprint.zero

    /// Completes `promise` with true once the ledger has all versions.
    mutating func add(_ versions: VersionSets, _ ledger: VersionLedger, _ promise: OneShot<Bool>) {
        if ledger.hasApplied(versions) { return promise.complete(true) }
        // Remove abandoned waits to make space.
        if arrivals.count >= Self.limit { arrivals.removeAll { $0.promise.current != nil } }
        guard arrivals.count < Self.limit else { return promise.complete(false) }
        seen = ledger.fingerprint
        arrivals.append(Arrival(versions: versions, promise: promise))
    }

    var isEmpty: Bool { arrivals.isEmpty }

    mutating func update(with ledger: VersionLedger) {
        guard ledger.fingerprint != seen else { return }
        seen = ledger.fingerprint
        arrivals.removeAll { arrival in
            if arrival.promise.current != nil { return true }
            guard ledger.hasApplied(arrival.versions) else { return false }
            arrival.promise.complete(true)
            return true
        }
    }

    /// Registers `promise`, and returns the number for its request.
    mutating func addConfirmation(_ promise: OneShot<ConfirmedVersion>) -> UInt64 {
        nextNumber += 1
        confirmations[nextNumber] = promise
        return nextNumber
    }

    mutating func confirmed(_ number: UInt64, _ confirmation: ConfirmedVersion) {
        confirmations.removeValue(forKey: number)?.complete(confirmation)
    }

    /// Registers `promise` for a member's position. Returns the number for the question, or nil if too many are open.
    mutating func addQuestion(to member: ActorID, _ promise: OneShot<VersionSets>) -> UInt64? {
        questions.removeAll { $0.promise.current != nil }
        guard questions.count < Self.questionLimit else { return nil }
        nextNumber += 1
        questions.append((nextNumber, member, promise))
        return nextNumber
    }

    /// An answer is also recent enough for the earlier questions.
    func answered(_ number: UInt64, by member: ActorID, with versions: VersionSets) {
        for question in questions where question.member == member && question.number <= number { question.promise.complete(versions) }
    }

    mutating func endAll() {
        for arrival in arrivals { arrival.promise.complete(false) }
        arrivals = []
        endConfirmations(missing: [])
    }

    /// Fails all confirmation requests, because their node has stopped or was replaced.
    mutating func endConfirmations(missing: [ActorID]) {
        // unordered: each gets the same result.
        for (_, promise) in confirmations { promise.complete(ConfirmedVersion(version: 0, holders: [], missing: missing)) }
        confirmations = [:]
    }
}
