// Goal: an index of another agent is answered at once, but cannot be used for a busy loop.

import PatinaCore
import Testing

@testable import PatinaDiscovery

@Suite struct ForeignIndexesTests {
    @Test("foreign indexes: only a repeated one is delayed, and all are while too many are remembered")
    func delays() {
        let indexes = ForeignIndexes()
        #expect(indexes.delay(for: 7, of: "web", now: .zero) == nil)
        #expect(indexes.delay(for: 7, of: "web", now: .zero) == ForeignIndexes.pause)
        #expect(indexes.delay(for: 7, of: "db", now: .zero) == nil)
        let prompt = (0..<2 * ForeignIndexes.limit).count { indexes.delay(for: UInt64($0), of: "many", now: .zero) == nil }
        #expect(prompt == ForeignIndexes.limit - 2)
        #expect(indexes.delay(for: 7, of: "web", now: .zero + ForeignIndexes.lifetime) == nil)
    }
}
