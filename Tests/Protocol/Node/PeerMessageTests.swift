// Goal: no valid message crashes a node or breaks its invariants, whatever its sender and its counters.
// Method: clusters of one to five nodes hear random messages of a peer that writes them properly. `make fuzz` looks for more.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct PeerMessageTests {
    @Test("peer messages: random valid messages, with counters at their limits", arguments: 0..<4)
    func random(part: UInt64) {
        var random = Random(seed: part)
        for _ in 0..<40 { PeerMessages.run((0..<(20 + random.below(600))).map { _ in UInt8(truncatingIfNeeded: random.next()) }) }
    }
}
