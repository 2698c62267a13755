// Goal: the standard names reach the same state as the released ones, and Core's types keep their qualified names in PatinaProtocol.
// Method: write through one name and read through the other, importing only what a program outside the package would.

import PatinaProtocol
import Testing

@Suite struct AliasTests {
    @Test("aliases: a setting written under its standard name is the released setting")
    func settings() {
        var settings = ProtocolSettings()
        (settings.limits.deferredVersions, settings.limits.deferredBytes, settings.sync.snapshotBytes) = (1, 2, 3)
        #expect([settings.limits.waitingVersions, settings.limits.waitingBytes, settings.sync.copyBytes] == [1, 2, 3])
        let request = ConfirmationRequest(number: 1, version: 2, wanted: .all, timeout: .seconds(3))
        #expect(request.patience == .seconds(3) && request.timeout == .seconds(3))
    }

    @Test("aliases: types of PatinaCore can be named through PatinaProtocol")
    func qualifiedNames() {
        var ledger: PatinaProtocol.VersionVector = PatinaProtocol.VersionLedger()
        let actor = PatinaProtocol.ActorID(high: 1, low: 2)
        ledger.apply(.completed(actor, versions: 1...3))
        #expect(ledger.head(of: actor) == 3)
        #expect(PatinaProtocol.Value.text("a") == .text([97]))
    }
}
