// Goal: no bytes that a node decompresses end it or pass a bound, and it writes rightly with whatever dictionary it has taken.
// Method: the body of the fuzzer's target, on its seeds and on changed ones. `make fuzz ONLY=compressed` looks for more.

import PatinaIO
import PatinaProtocol
import Testing

@Suite struct CompressedInputTests {
    /// The seeds, and the messages and pieces that each stands for.
    private static let seeds = [("pieces", 1), ("headed", 1), ("words", 1), ("dictionary", 3), ("session", 3), ("backup", 1)]

    private func seed(_ name: String) throws -> [UInt8] {
        let tests = #filePath.split(separator: "/", omittingEmptySubsequences: false).dropLast(3).joined(separator: "/")
        return try Files.read("\(tests)/Fuzz/Corpus/compressed/\(name)")
    }

    @Test("compressed input: a seed is read whole, and changed ones are read or refused", arguments: seeds)
    func mutated(name: String, count: Int) throws {
        let original = try seed(name)
        let whole = CompressedInput.run(original)
        #expect(whole.read == count && whole.refused == 0)
        let others = try Self.seeds.map { try seed($0.0) }
        var random = Random(seed: 36)
        var (read, refused) = (0, 0)
        for _ in 0..<1_000 {
            var bytes = original
            for _ in 0...random.below(3) {
                let place = random.below(bytes.count)
                switch random.below(8) {
                case 0: bytes.remove(at: place)
                case 1: bytes += others[random.below(others.count)]
                case 2, 3: bytes[place] = UInt8(truncatingIfNeeded: random.next())
                default: bytes[place] ^= 1 << UInt8(random.below(8))
                }
            }
            let input = CompressedInput.run(bytes)
            (read, refused) = (read + input.read, refused + input.refused)
        }
        #expect(read > 0 && refused > 0)
    }
}
