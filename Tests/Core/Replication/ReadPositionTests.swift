import Testing

@testable import PatinaCore

@Suite struct ReadPositionTests {
    private static let actor = ActorID(high: 1, low: 2)

    @Test("read position: it lists a ledger's ranges, and names the node if there are too many (ranges)", arguments: [0, 1, 32, 33])
    func ofLedger(ranges: UInt64) throws {
        var ledger = VersionLedger()
        for index in 0..<ranges { ledger.apply(.completed(Self.actor, versions: (10 * index + 1)...(10 * index + 1 + index % 2))) }
        let position = ReadPosition(of: ledger, at: Self.actor)
        #expect(ReadPosition(position.description) == position)
        #expect(position.versions == (ranges <= 32 ? ledger.completeVersions : VersionSets()))
        #expect(position.nodes == (ranges <= 32 ? [] : [Self.actor]))
    }

    @Test("read position: only a version that is named singly counts as a write")
    func writes() throws {
        let name = Self.actor.hexadecimal
        let position = try #require(ReadPosition("\(name):1-3,\(name):4,\(name):5,\(name):9-9"))
        #expect(position.writes[Self.actor] == IntervalSet(4...5))
        #expect(ReadPosition(position.description) == position)
    }

    @Test(
        "read position: malformed entries are refused (text)", arguments: ["", "-", "1-", "-1", "2-1", "1-2-3", "now-1", "1,", "1:1", "x"])
    func malformed(text: String) { #expect(ReadPosition("\(Self.actor.hexadecimal):\(text)") == nil) }

    @Test("read position: the number of entries is limited, and version 0 needs no wait")
    func limits() {
        func text(_ count: Int) -> String { Array(repeating: "\(Self.actor.hexadecimal):0", count: count).joined(separator: ",") }
        #expect(ReadPosition(text(ReadPosition.entryLimit))?.isEmpty == true)
        #expect(ReadPosition(text(ReadPosition.entryLimit + 1)) == nil)
    }
}
