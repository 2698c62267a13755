import PatinaIO
import PatinaProtocol

/// Tracks the requests that wait for versions to arrive here, or to be confirmed by other members. It is confined to the node's loop.
struct VersionWaits {
    /// The maximum number of requests that wait for versions. Further ones fail immediately.
    static let limit = 65_536

    private struct Arrival {
        let versions: [ActorVersion]
        let promise: OneShot<Bool>
    }

    private var arrivals: [Arrival] = []
    private var confirmations: [UInt64: OneShot<ConfirmedVersion>] = [:]
    private var nextNumber: UInt64 = 0
    /// The ledger's fingerprint when `arrivals` were last checked.
    private var seen = Fingerprint.zero

    /// Completes `promise` with true once the ledger has all versions.
    mutating func add(_ versions: [ActorVersion], _ ledger: VersionLedger, _ promise: OneShot<Bool>) {
        // Versions start at 1, so version 0 needs no wait.
        let versions = versions.filter { $0.version > 0 }
        if versions.allSatisfy({ ledger.isComplete($0.actor, $0.version) }) { return promise.complete(true) }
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
            guard arrival.versions.allSatisfy({ ledger.isComplete($0.actor, $0.version) }) else { return false }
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
