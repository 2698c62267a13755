// Goal: only the gaps that a member's absence may have left count as missed versions.
// Method: a ledger with chosen gaps.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct MissedVersionsTests {
    @Test("missed versions: gaps from an absence count, unless the member says that it has skipped them")
    func gaps() {
        let peer = ActorID(high: 0, low: 2)
        var (missed, ledger) = (MissedVersions(), VersionLedger())
        func receive(_ versions: ClosedRange<UInt64>) { _ = ledger.apply(.completed(peer, versions: versions)) }
        func haveArrived(_ version: UInt64, _ life: MemberLife? = nil) -> Bool {
            missed.haveArrived(through: version, of: peer, life: life, in: ledger)
        }
        receive(3...5)
        missed.noteAbsence(of: peer, in: ledger)
        receive(20...20)
        missed.noteAbsence(of: peer, in: ledger)
        #expect(haveArrived(0) && haveArrived(5) && !haveArrived(20))
        let afterCrash = MemberLife(startedAt: 1, floor: 19, homeFloor: 0, head: 8)
        #expect(!haveArrived(20, afterCrash))
        receive(6...8)
        #expect(haveArrived(8) && haveArrived(20, afterCrash) && !haveArrived(20))
        missed.forget(peer)
        #expect(haveArrived(20))
    }
}
