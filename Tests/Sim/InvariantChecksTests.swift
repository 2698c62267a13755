// Goal: the optimised build checks the invariants after every event when the tests ask for it.
// Method: the switch is read once for each process, so this looks at the process that `make test` starts.

import Foundation
import Testing

@testable import PatinaSimScenario

@Suite struct InvariantChecksTests {
    @Test(
        "invariants: the switch has them checked after every event",
        .enabled(if: ProcessInfo.processInfo.environment["PATINA_CHECK_INVARIANTS"] == "1", "PATINA_CHECK_INVARIANTS is not set"))
    func everyEvent() {
        #expect(InvariantChecks.stride == 1)
    }
}
