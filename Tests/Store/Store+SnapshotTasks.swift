import PatinaProtocol
import Testing

@testable import PatinaStore

/// The tasks that nodes give out, by hand.
extension Store {
    func ask(_ task: SnapshotTask) -> SnapshotResult? { if case .snapshot(let result) = execute(.snapshot(task)) { result } else { nil } }

    func makeCopy() throws -> [UInt8] {
        guard case .made(let count, true, _)? = ask(.make(isFirst: true)),
            case .piece(let bytes)? = ask(.read(offset: 0, count: Int(count)))
        else { throw StoreError.snapshotRefused("\(String(describing: ask(.make(isFirst: true))))") }
        return bytes
    }

    /// Nil when it is installed; else why not.
    func refusal(of copy: [UInt8], from offset: Int = 0) -> String? {
        _ = ask(.write(offset: UInt64(offset), Array(copy[offset...])))
        var told = ledger
        switch ask(.install) {
        case .installed(let changes):
            for change in changes { told.apply(change) }
            return told.fingerprint == ledger.fingerprint ? nil : "the node is told another ledger"
        case .refused(let reason): return reason
        case let other: return "failed: \(String(describing: other)), \(String(describing: failure))"
        }
    }

    /// Gives it all versions of another store.
    func learn(from other: Store) throws {
        let (chunks, empties, _) = try other.serve(other.ledger.actors.map { .versions($0, 1...other.ledger.head(of: $0)) })
        take(chunks, empties)
    }
}
