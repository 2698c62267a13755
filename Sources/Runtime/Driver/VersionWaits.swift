import PatinaIO
import PatinaProtocol

/// The requests that wait for versions to arrive here, or to be confirmed by other members. Confined to the node's loop.
struct VersionWaits {
    /// The maximum number of requests that wait for versions. Further ones fail immediately.
    static let limit = 65_536

    private struct Arrival {
        let versions: [ActorVersion]
        let told: OneShot<Bool>
    }

    private var arrivals: [Arrival] = []
    private var confirmations: [UInt64: OneShot<ConfirmedVersion>] = [:]
    private var nextNumber: UInt64 = 0
    /// The ledger's fingerprint when `arrivals` were last checked.
    private var seen = Fingerprint.zero

    /// Completes `told` with true once the ledger has all versions.
    mutating func add(_ versions: [ActorVersion], _ ledger: VersionLedger, _ told: OneShot<Bool>) {
        // Versions start at 1, so version 0 needs no wait.
        let versions = versions.filter { $0.version > 0 }
        if versions.allSatisfy({ ledger.isComplete($0.actor, $0.version) }) { return told.complete(true) }
        // Remove abandoned waits to make space.
        if arrivals.count >= Self.limit { arrivals.removeAll { $0.told.current != nil } }
        guard arrivals.count < Self.limit else { return told.complete(false) }
        seen = ledger.fingerprint
        arrivals.append(Arrival(versions: versions, told: told))
    }

    var isEmpty: Bool { arrivals.isEmpty }

    mutating func look(at ledger: VersionLedger) {
        guard ledger.fingerprint != seen else { return }
        seen = ledger.fingerprint
        arrivals.removeAll { arrival in
            if arrival.told.current != nil { return true }
            guard arrival.versions.allSatisfy({ ledger.isComplete($0.actor, $0.version) }) else { return false }
            arrival.told.complete(true)
            return true
        }
    }

    /// Registers `told`, and returns the number for its request.
    mutating func addConfirmation(_ told: OneShot<ConfirmedVersion>) -> UInt64 {
        nextNumber += 1
        confirmations[nextNumber] = told
        return nextNumber
    }

    mutating func confirmed(_ number: UInt64, _ confirmation: ConfirmedVersion) {
        confirmations.removeValue(forKey: number)?.complete(confirmation)
    }

    mutating func endAll() {
        for arrival in arrivals { arrival.told.complete(false) }
        arrivals = []
        endConfirmations(missing: [])
    }

    /// Fails all confirmation requests, because their node has stopped or was replaced.
    mutating func endConfirmations(missing: [ActorID]) {
        // unordered: each is told the same.
        for (_, told) in confirmations { told.complete(ConfirmedVersion(version: 0, holders: [], missing: missing)) }
        confirmations = [:]
    }
}
