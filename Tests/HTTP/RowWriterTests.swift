// Goal: rows are written as the JSON writer writes them, whatever they hold and however small the buffer was.
// Method: random rows are written by both.

import PatinaJSON
import PatinaProtocol
import Testing

@testable import PatinaHTTP
@testable import PatinaStore

@Suite struct RowWriterTests {
    private static let numbers: [Int64] = [0, 9, 10, -1, 99, 100, .max, .min, 1_000_000_007, -9_999_999_999]
    private static let texts = ["", "plain", "with \"quotes\"", "a\\b", "tab\tline\n\u{0}", "żółć 🧭", String(repeating: "x", count: 300)]

    private static func value(_ random: inout Random) -> Value {
        switch random.below(6) {
        case 0: .null
        case 1: .integer(numbers[random.below(numbers.count)])
        case 2: .real([0, -0.0, 1.5, 1e300, .leastNonzeroMagnitude][random.below(5)])
        case 3: .blob((0..<random.below(40)).map { _ in UInt8(random.below(256)) })
        // Not all of it is UTF-8.
        case 4: .text((0..<random.below(12)).map { _ in UInt8(random.below(256)) })
        default: .text(Array(texts[random.below(texts.count)].utf8))
        }
    }

    @Test("row writer: rows are those of the JSON writer (seed)", arguments: 0..<20 as Range<UInt64>)
    func rows(seed: UInt64) {
        var random = Random(seed: seed)
        var writer = RowWriter()
        var expected = JSONWriter()
        for number in 1...200 as ClosedRange<Int64> {
            let row = (0..<random.below(5)).map { _ in Self.value(&random) }
            expected.raw("{\"row\":[")
            expected.integer(number)
            expected.raw(",")
            expected.array(row) { $0.value($1) }
            expected.raw("]}\n")
            withCells(row[...], []) { writer.append(row: $0, number: number) }
        }
        #expect(writer.count == expected.count)
        #expect(writer.take() == expected.bytes)
        #expect(writer.count == 0)
    }

    @Test(
        "row writer: each byte is seen in each place of a text, however the words of eight fall",
        arguments: [1, 2, 3, 4, 5, 7, 8, 9, 16, 17])
    func places(length: Int) {
        var writer = RowWriter()
        var expected = JSONWriter()
        for place in 0..<length {
            for byte in UInt8.min ... .max {
                let text = Value.text((0..<length).map { $0 == place ? byte : UInt8(ascii: "x") })
                expected.raw("{\"row\":[1,[")
                expected.value(text)
                expected.raw("]]}\n")
                withCells([text], []) { writer.append(row: $0, number: 1) }
            }
        }
        #expect(writer.take() == expected.bytes)
    }

    @Test("row writer: numbers of every length, and every group of four digits in each half of a word")
    func digits() {
        let powers = Array(sequence(first: 1 as Int64) { $0 <= .max / 10 ? $0 * 10 : nil })
        let numbers = powers.flatMap { [$0 - 1, $0, $0 + 1, -$0] } + (0..<10_000 as Range<Int64>).map { $0 * 10_000 + 9_999 - $0 }
        var writer = RowWriter()
        for number in numbers { withCells([.integer(number)], []) { writer.append(row: $0, number: number) } }
        let lines = String(decoding: writer.take(), as: UTF8.self).split(separator: "\n")
        #expect(lines.count == numbers.count)
        #expect(zip(lines, numbers).filter { $0 != "{\"row\":[\($1),[\($1)]]}" }.map(\.1) == [])
    }

    @Test("row writer: the buffer grows wherever in a row it runs out")
    func room() {
        for length in 0...300 {
            let text = Value.text(Array(repeating: UInt8(ascii: "x"), count: length))
            let row = [text, .integer(.min), .null, .real(0.5), .integer(.min), .integer(1)]
            var writer = RowWriter()
            var expected = JSONWriter()
            for _ in 0..<2 {
                withCells(row[...], []) { writer.append(row: $0, number: .min) }
                expected.plain("{\"row\":[\(Int64.min),")
                expected.array(row) { $0.value($1) }
                expected.raw("]}\n")
            }
            #expect(writer.take() == expected.bytes)
        }
    }

    /// Cells point to bytes that have to stay where they are.
    private func withCells(_ rest: ArraySlice<Value>, _ cells: [Cell], _ body: (UnsafeBufferPointer<Cell>) -> Void) {
        guard let value = rest.first else { return cells.withUnsafeBufferPointer(body) }
        switch value {
        case .null: withCells(rest.dropFirst(), cells + [.null], body)
        case .integer(let number): withCells(rest.dropFirst(), cells + [.integer(number)], body)
        case .real(let number): withCells(rest.dropFirst(), cells + [.real(number)], body)
        case .text(let bytes): bytes.withUnsafeBytes { withCells(rest.dropFirst(), cells + [.text($0)], body) }
        case .blob(let bytes): bytes.withUnsafeBytes { withCells(rest.dropFirst(), cells + [.blob($0)], body) }
        }
    }
}
