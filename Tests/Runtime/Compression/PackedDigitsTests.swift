// Goal: packed digits round-trip, and no input expands beyond the buffer.
// Method: examples of the format, and texts that are drawn from what is almost an id.

import PatinaProtocol
import Testing

@testable import PatinaRuntime

@Suite struct PackedDigitsTests {
    private func pack(_ bytes: [UInt8]) -> [UInt8]? {
        withUnsafeTemporaryAllocation(byteCount: bytes.count, alignment: 1) { room in
            bytes.withUnsafeBytes { PackedDigits.pack($0, into: room).map(Array.init) }
        }
    }

    private func unpack(_ bytes: [UInt8], room: Int) -> [UInt8]? {
        withUnsafeTemporaryAllocation(byteCount: room, alignment: 1) { room in
            bytes.withUnsafeBytes { try? Array(PackedDigits.unpack($0, into: room)) }
        }
    }

    @Test("packed digits: the bytes are those of the manual")
    func format() {
        let text = Array("x0123456789ab 00010203-0405-0607-0809-0A0B0C0D0E0F".utf8) + [0xF8]
        let packed: [UInt8] = [0x78, 0xF8, 6, 0x20, 0xF8, 0x81, 0xF8, 0] + Array(0...15) + [0x01, 0x23, 0x45, 0x67, 0x89, 0xAB]
        #expect(pack(text) == packed)
        #expect(unpack(packed, room: text.count) == text)
    }

    @Test("packed digits: numbers, short runs and mixed cases stay", arguments: ["", "1790000000000000", "0123456789a", "0123456789aB"])
    func left(text: String) { #expect(pack(Array(text.utf8)) == nil) }

    @Test("packed digits: random texts round-trip, but not in a smaller buffer, and altered ones are read or refused")
    func drawn() {
        var random = Random(seed: 1)
        let alphabets = ["0123456789abcdef", "0123456789ABCDEF", "09", "aF", "-", "/:@G`g"].map { Array($0.utf8) } + [[0xF8, 0, 1]]
        var (packs, refusals) = (0, 0)
        for _ in 0..<2_000 {
            var text: [UInt8] = []
            for _ in 0..<random.below(6) {
                if random.below(3) == 0 { text += "\(ActorID.random(using: &random))".utf8.dropFirst(random.below(2)) }
                let alphabet = alphabets[random.below(alphabets.count)]
                for _ in 0..<random.below(random.below(10) == 0 ? 600 : 30) { text.append(alphabet[random.below(alphabet.count)]) }
            }
            guard var packed = pack(text) else { continue }
            packs += 1
            #expect(packed.count < text.count && unpack(packed, room: text.count) == text)
            #expect(unpack(packed, room: text.count - 1) == nil)
            packed[random.below(packed.count)] = 0xF8
            if unpack(packed, room: text.count) == nil { refusals += 1 }
        }
        #expect(packs > 1_000 && refusals > 100)
    }
}
