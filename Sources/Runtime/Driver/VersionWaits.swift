import PatinaIO
import PatinaProtocol

/// Who waits until versions are here, or confirmed by others. Belongs to the node's loop.
struct VersionWaits {
    /// Requests that wait for versions at the same time; one more is told at once that they are not here.
    static let limit = 65_536

    private struct Arrival {
        let versions: [ActorVersion]
        let told: OneShot<Bool>
    }

    private var arrivals: [Arrival] = []
    private var confirmations: [UInt64: OneShot<ConfirmedVersion>] = [:]
    private var nextNumber: UInt64 = 0
    /// What was known when `arrivals` were last looked at.
    private var seen = Fingerprint.zero

    /// Tells `told` true once the ledger has all versions.
    mutating func add(_ versions: [ActorVersion], _ ledger: VersionLedger, _ told: OneShot<Bool>) {
        // Versions count from 1: before the first there is nothing to wait for.
        let versions = versions.filter { $0.version > 0 }
        if versions.allSatisfy({ ledger.isComplete($0.actor, $0.version) }) { return told.complete(true) }
        // Who has stopped waiting makes room.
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

    /// Returns the number of the request that `told` waits for.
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

    /// The node that was asked for them is gone.
    mutating func endConfirmations(missing: [ActorID]) {
        // unordered: each is told the same.
        for (_, told) in confirmations { told.complete(ConfirmedVersion(version: 0, holders: [], missing: missing)) }
        confirmations = [:]
    }
}
