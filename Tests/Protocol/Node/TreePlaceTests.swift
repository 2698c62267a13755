import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite("A node's place in the trees")
struct TreePlaceTests {
    @Test("tree place: the eager peers are those to whom a write goes (members)", arguments: [1, 3, 200])
    func eagerPeers(count: Int) throws {
        var random = Random(seed: 1)
        let configurations = (0..<count).map { number in
            var configuration = NodeConfiguration(
                actor: .random(using: &random), address: Address(ipv4: UInt32(number + 1), port: 1), generation: 1, seed: 1)
            configuration.attributes = MemberAttributes(host: nil, region: "region-\(number % 4)")
            return configuration
        }
        let formed = configurations.map { Node(configuration: $0, ledger: VersionLedger(), members: []).asFormedMember }
        var node = Node(configuration: configurations[0], ledger: VersionLedger(), members: [])
        node.know(formed.sorted { $0.actor < $1.actor }, now: .zero)
        let place = node.treePlace(now: .zero)

        var effects = Effects()
        let id = try #require(ChunkID(actor: configurations[0].actor, version: 1, sequences: 0...0, lastSequence: 0))
        node.handle(.transactionCommitted([Chunk(id: id, timestamp: .zero, body: [1, 2, 3])]), now: .zero, into: &effects)
        var sent = Set<Address>()
        for case .sendMessage(let address, _) in effects.items { sent.insert(address) }
        #expect(place.eager == configurations.filter { sent.contains($0.address) }.map(\.actor).sorted())
        #expect(place.peers == count - 1 && place.cachedChunks == 0)
        #expect(count > 3 ? (4..<50).contains(place.eager.count) : place.eager.count == count - 1)
        let cached = node.treePlace(now: .zero).cachedChunks
        #expect(cached == 1)
    }
}
