import Testing

@testable import PatinaTOML

/// Bytes as editors and programs save them.
@Suite("Saved text")
struct SavedTextTests {
    private static let text = "-- Zürich 🦀\nCREATE TABLE t (\n  id TEXT\n);\n"

    private static func utf16(_ text: String, littleEndian: Bool) -> [UInt8] {
        text.utf16.flatMap { unit in
            let (high, low) = (UInt8(unit >> 8), UInt8(truncatingIfNeeded: unit))
            return littleEndian ? [low, high] : [high, low]
        }
    }

    @Test("text: byte order marks, UTF-16 and line ends of other systems make no difference")
    func sameText() throws {
        let mark = "\u{FEFF}"
        for lineEnd in ["\n", "\r\n", "\r"] {
            let text = Self.text.split(separator: "\n", omittingEmptySubsequences: false).joined(separator: lineEnd)
            for marked in [text, mark + text] {
                #expect(try SavedText.decode(Array(marked.utf8)) == Self.text)
                #expect(try SavedText.decode(Self.utf16(marked, littleEndian: true)) == Self.text)
                #expect(try SavedText.decode(Self.utf16(marked, littleEndian: false)) == Self.text)
            }
            // Files with marks, one behind the other.
            #expect(try SavedText.decode(Array((mark + text + mark + text).utf8)) == Self.text + Self.text)
        }
        #expect(try SavedText.decode([]) == "")
        #expect(try SavedText.decode([0xEF, 0xBB, 0xBF]) == "")
        #expect(try SavedText.decode([0xFF, 0xFE]) == "")
    }

    @Test("text: a byte order mark within a line is text")
    func markInLine() throws {
        #expect(try SavedText.decode(Array("a\u{FEFF}b".utf8)) == "a\u{FEFF}b")
    }

    private func decodingError(_ bytes: [UInt8]) throws -> SavedText.DecodingError {
        try #require(throws: SavedText.DecodingError.self) { try SavedText.decode(bytes) }
    }

    @Test("text: what is no text is named with its place and a way out")
    func mistakes() throws {
        let latin = try decodingError(Array("a\r\né M".utf8) + [0xFC] + Array("ller".utf8))
        #expect((latin.line, latin.column) == (2, 4))
        #expect(latin.reason.contains("0xFC") && latin.reason.contains("Windows-1252") && latin.reason.contains("'ü'"))
        #expect(try decodingError([0x93, 0x61, 0x94]).reason.contains("'“'"))
        #expect(!(try decodingError([0x61, 0x81]).reason.contains("Windows-1252")))
        // Cut off within a character.
        #expect(try decodingError([0x61, 0xF0, 0x9F]).column == 2)
        let zero = try decodingError(Array("a\nbc\0d".utf8))
        #expect((zero.line, zero.column) == (2, 3))
        #expect(zero.reason.contains("NUL"))
        #expect(try decodingError([0xFF, 0xFE, 0, 0, 0x61, 0, 0, 0]).reason.contains("UTF-32"))
        // Half a surrogate pair, and half a unit.
        #expect(try decodingError([0xFF, 0xFE, 0x61, 0, 0x0A, 0, 0x62, 0, 0x3C, 0xD8]).line == 2)
        #expect(try decodingError([0xFF, 0xFE, 0x61, 0, 0x62]).reason.contains("corrupted"))
    }

    @Test("text: whatever the bytes, there is an answer")
    func anyBytes() {
        var (state, texts): (UInt64, Int) = (1, 0)
        for _ in 0..<20_000 {
            var bytes: [UInt8] = []
            for _ in 0..<(state >> 60) {
                state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                let choices: [UInt8] = [0, 0x0A, 0x0D, 0x41, 0xC3, 0xBC, 0xD8, 0xDC, 0xEF, 0xBB, 0xBF, 0xFE, 0xFF, 0xF0, 0x9F, 0x80]
                bytes.append(choices[Int(state >> 60)])
            }
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            if let text = try? SavedText.decode(bytes) {
                texts += 1
                #expect(!text.utf8.contains(0) && !text.utf8.contains(0x0D))
            }
        }
        #expect(texts > 1_000)
    }
}
