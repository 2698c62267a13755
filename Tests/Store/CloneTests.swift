import PatinaProtocol
import Testing

@testable import PatinaStore

/// The identity that a copied database takes.
@Suite struct CloneTests {
    @Test("clones: the new identity is greater than the previous one, also where hardly any is", arguments: 0..<200 as Range<UInt64>)
    func identity(seed: UInt64) {
        var random = Random(seed: seed).fork("twins")
        var former = ActorID.random(using: &random)
        // From time to time one that begins with the greatest bytes.
        if seed % 4 == 0 { former = ActorID(high: former.high | .max << (8 * random.below(UInt64(8))), low: former.low) }
        for _ in 0..<20 {
            let drawn = ActorID.random(using: &random)
            let identity = CloneRecord.identity(drawn, above: former)
            #expect(identity > former)
            #expect(drawn < former || identity == drawn)
            former = identity
        }
    }
}
