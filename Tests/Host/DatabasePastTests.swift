import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct DatabasePastTests {
    /// The database had versions 1 to 5 and 20,001 to 20,003, and the process began above 50,000.
    private func loss(adding ranges: ClosedRange<UInt64>..., known: UInt64 = 0) -> DatabasePast.Loss? {
        let actor = ActorID(high: 1, low: 1)
        var (past, ledger) = (DatabasePast(), VersionLedger())
        for range: ClosedRange<UInt64> in [1...5, 20_001...20_003] { ledger.apply(.completed(actor, versions: range)) }
        (past.floor, past.versions) = (50_000, ledger[actor]?.complete ?? IntervalSet())
        for range in ranges { ledger.apply(.completed(actor, versions: range)) }
        return past.loss(ledger[actor] ?? LedgerEntry(), above: known)
    }

    @Test("database past: the process's own writes are no loss, even around a failed commit")
    func ownWrites() {
        #expect(loss() == nil)
        #expect(loss(adding: 50_001...50_009, 50_011...50_020) == nil)
    }

    @Test("database past: a version that the process did not write is a loss")
    func recovered() {
        #expect(loss(adding: 30_001...30_001, 50_001...50_002) == .recovered)
        #expect(loss(adding: 50_001...50_002, 90_001...90_001) == .recovered)
        #expect(loss(adding: 6...6) == .writtenOver)
        #expect(loss(adding: 6...6, known: 20_000) == nil)
    }
}
