// Goal: the bytewise operators and collections distinguish strings that Swift considers equal.

import PatinaCore
import Testing

@Suite struct BytewiseTests {
    /// Equivalent pairs. The last two have the same length, and the Kelvin sign is equivalent to an ASCII letter.
    private static let pairs = [
        ("\u{E9}", "e\u{301}"), ("K", "\u{212A}"), ("q\u{307}\u{323}", "q\u{323}\u{307}"), ("K\u{212A}", "\u{212A}K"),
    ]

    @Test("bytewise: equivalent strings differ, and have a strict order", arguments: pairs)
    func operators(left: String, right: String) {
        let results = [left == right, left !== right, left === left, [left] !== [right], Optional(left) !== right]
        #expect(!results.contains(false))
        #expect(![left].containsBytewise(right) && [left, right].bytewiseIndex(of: right) == 1)
        #expect((Bytewise(left) < Bytewise(right)) != (Bytewise(right) < Bytewise(left)))
        #expect(Statement(left) != Statement(right))
    }

    @Test("bytewise: collections keep equivalent strings apart", arguments: pairs)
    func collections(left: String, right: String) {
        #expect(BytewiseSet([left, right, left]).count == 2 && !BytewiseSet([left]).contains(right))
        var counts: BytewiseDictionary<Int> = [left: 1]
        counts[right, default: 0] += 2
        #expect(counts[left] == 1 && counts[right] == 2)
    }

    @Test("bytewise: strings that are not equivalent keep Swift's order")
    func order() {
        let names = ["f", "e\u{301}", "z", "a"]
        #expect(BytewiseSet(names).sorted() == names.sorted())
    }
}
